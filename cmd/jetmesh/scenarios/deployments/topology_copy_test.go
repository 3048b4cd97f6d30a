//go:build full

package deployments

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

func TestCopyFromAClusterRefusesToRepeatAckedMessages(t *testing.T) {
	t.Parallel()
	natstest.NeedVersion(t, "2.15.0", "snapshots that set a durable back")
	from, to := natstest.Cluster(t).URL(), meshtest.StartRolesWith(t, clitest.CopyRights).URL(mesh.RoleAdmin)
	js := clitest.MeshAt(t, from).JetStream()
	for range 31 {
		must(js.Publish(t.Context(), "mesh.events.mail.sent", nil))(t)
		must(js.Publish(t.Context(), "mesh.events.other.sent", nil))(t)
	}
	ackAllButFirst(t, from, 31)
	clitest.ExpectCopy(t, operate.ExitConflict, "30 acked messages would be delivered again", from, to)
	if names := must(jetstream.New(clitest.ConnectTo(t, to)))(t).StreamNames(t.Context()); <-names.Name() != "" {
		t.Error("the refused copy has created a stream")
	}
	clitest.ExpectCopy(t, exitOK, "the copy is complete", from, to, "--allow-redelivery")
}

// interruptCopy runs a copy, and ends it when some bytes were sent to the new NATS.
func interruptCopy(t *testing.T, from, to string, bytes int64, args ...string) {
	t.Helper()
	target, l := must(url.Parse(to))(t), must(net.Listen("tcp", "127.0.0.1:0"))(t)
	server := must(net.Dial("tcp", target.Host))(t)
	ctx, cancel := context.WithCancel(t.Context())
	var proxy sync.WaitGroup
	defer proxy.Wait()
	defer l.Close()
	proxy.Go(func() {
		defer cancel()
		defer server.Close()
		if client, err := l.Accept(); err == nil {
			defer client.Close()
			proxy.Go(func() { _, _ = io.Copy(client, server) })
			_, _ = io.CopyN(server, client, bytes)
		}
	})
	target.Host = l.Addr().String()
	var out output
	if code := runHere(ctx, t, append([]string{"topology", "copy", "--nats-url", from, "--to-nats-url", target.String()}, args...), &out, &out); out.Has("is complete") || ctx.Err() == nil {
		t.Fatalf("it was not interrupted: exit code %d: %s", code, &out)
	}
}

// largeMesh has 6 MB in the stream of a subject.
func largeMesh(t *testing.T, subject string) (url string) {
	t.Helper()
	server, _ := natstest.Start(t)
	js := clitest.MeshAt(t, server.URL()).JetStream()
	for range 60 {
		noise := make([]byte, 100_000)
		rand.Read(noise)
		must(js.Publish(t.Context(), subject, noise))(t)
	}
	return server.URL()
}

func ackAllButFirst(t *testing.T, url string, n int) {
	t.Helper()
	js := must(jetstream.New(clitest.ConnectTo(t, url)))(t)
	// A busy cluster may not answer until every server knows the new durable and its leader.
	patiently := func(request func() error) {
		t.Helper()
		meshtest.Await(t, "the cluster to answer", func() bool {
			err := request()
			if err != nil && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, nats.ErrNoResponders) {
				t.Fatal(err)
			}
			return err == nil
		})
	}
	var durable jetstream.Consumer
	patiently(func() (err error) {
		durable, err = js.CreateConsumer(t.Context(), "MESH_EVENTS", jetstream.ConsumerConfig{Durable: "mail", FilterSubject: "mesh.events.mail.>", AckWait: time.Hour})
		return err
	})
	for i := range n {
		var msg jetstream.Msg
		patiently(func() (err error) { msg, err = durable.Next(); return err })
		if i > 0 {
			patiently(func() error { return msg.DoubleAck(t.Context()) })
		}
	}
}

func TestInterruptedCopyCanBeRunAgain(t *testing.T) {
	t.Parallel()
	for name, bytes := range map[string]int64{"server": 3 << 20, "cluster": 3 << 20, "cluster, before the stream exists": 200 << 10} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from, to, replicas := largeMesh(t, "mesh.events.mail.sent"), "", "1"
			if name == "server" {
				to = meshtest.StartRolesWith(t, clitest.CopyRights).URL(mesh.RoleAdmin)
			} else {
				to = natstest.Cluster(t).All[0].URL()
				replicas = "3"
			}
			ackAllButFirst(t, from, 5)
			interruptCopy(t, from, to, bytes, "--to-replicas", replicas)
			clitest.ExpectCopy(t, exitOK, "the copy is complete", from, to, "--to-replicas", replicas)
			durable := must(must(jetstream.New(clitest.ConnectTo(t, to)))(t).Consumer(t.Context(), "MESH_EVENTS", "mail"))(t)
			if d := durable.CachedInfo(); d.NumAckPending != 1 {
				t.Errorf("the copy has %d unacked messages, want 1", d.NumAckPending)
			}
			// The messages are fetched, since a cluster may count none as pending just after a restore.
			for want := uint64(6); want <= 60; want++ {
				if got := must(must(durable.Next())(t).Metadata())(t).Sequence.Stream; got != want {
					t.Fatalf("the copy delivers message %d, want %d", got, want)
				}
			}
		})
	}
}

func TestInterruptedCopyOfTheAuditLogNamesTheRightToDeleteIt(t *testing.T) {
	t.Parallel()
	from, to := largeMesh(t, "mesh.audit.a.b"), meshtest.StartRolesWith(t, clitest.CopyRights).URL(mesh.RoleAdmin)
	interruptCopy(t, from, to, 3<<20)
	clitest.ExpectCopy(t, operate.ExitDenied, `let the admin user of the new NATS publish to "$JS.API.STREAM.DELETE.MESH_AUDIT"`, from, to)
}

func TestCopyNeverReplacesAStreamThatWasUsed(t *testing.T) {
	t.Parallel()
	old, _ := natstest.Start(t)
	from, to := old.URL(), meshtest.StartRolesWith(t, clitest.CopyRights).URL(mesh.RoleAdmin)
	js := clitest.MeshAt(t, from).JetStream()
	clitest.ExpectCopy(t, exitOK, "the copy is complete", from, to)
	must(must(jetstream.New(clitest.ConnectTo(t, to)))(t).Publish(t.Context(), "mesh.replay.mail.mail.sent", nil))(t)
	for range 2 {
		must(js.Publish(t.Context(), "mesh.events.mail.sent", nil))(t)
	}
	clitest.ExpectCopy(t, operate.ExitConflict, "MESH_EVENTS that is not a copy", from, to)
}

// A copy has a creation time of its own, like a stream that was lost and created again.
func TestCopyIsNotTakenForALostStore(t *testing.T) {
	t.Parallel()
	urls := make([]string, 3)
	for i := range urls {
		server, _ := natstest.Start(t)
		urls[i] = server.URL()
	}
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), clitest.ConnectTo(t, urls[0]))
	m := must(mesh.New(env.NC, mesh.Config{Logger: env.Log}))(t)
	_, stopRelay := env.Relay(outbox.RelayConfig{})
	_, stopBridge := env.Handle(command.Bridge(command.Commands{Mesh: m}))
	must(0, pgx.BeginFunc(t.Context(), env.Pool, func(tx pgx.Tx) error {
		_, err := command.Write(t.Context(), outbox.New(nil), tx, command.Command{Consumer: "payment", Type: "payment.refund", AggregateType: "order", AggregateID: "1", IdempotencyKey: "1", Payload: []byte(`{}`)})
		return err
	}))(t)
	env.AwaitCount(outbox.StatusDispatched, 1)
	awaitBucketNoted := func(m *mesh.Mesh) {
		t.Helper()
		created := must(m.JetStream().Stream(t.Context(), "KV_mesh-commands"))(t).CachedInfo().Created.UTC().Format(time.RFC3339Nano)
		meshtest.Await(t, "the relay to note the command bucket", func() (noted bool) {
			must(0, env.Pool.QueryRow(t.Context(), `select coalesce(starts_with(commands_bucket, $1), false) from mesh.meta`, created).Scan(&noted))(t)
			return noted
		})
	}
	awaitBucketNoted(m)
	stopBridge()
	stopRelay()
	outcomes := func(m *mesh.Mesh) jetstream.ConsumerConfig {
		name := m.Names.OutcomesDurable(must(operator.DefaultSchema.Sources(t.Context(), env.Pool))(t).Source)
		return must(m.JetStream().Consumer(t.Context(), "MESH_OUTCOMES", name))(t).CachedInfo().Config
	}
	const unsure = `"unsure":{"mail":1}` // as after a failover of Postgres
	before := outcomes(m)
	before.Metadata["mesh.database"] = "{" + unsure + "," + before.Metadata["mesh.database"][1:]
	must(m.JetStream().UpdateConsumer(t.Context(), "MESH_OUTCOMES", before))(t)
	env.NC.Close()
	meshtest.Await(t, "the last pull requests to end", func() bool {
		code, _, _ := runCommand(t, "topology", "copy", "--nats-url", urls[0], "--to-nats-url", urls[1])
		return code == exitOK
	})
	clitest.ExpectCopy(t, exitOK, "the copy is complete", urls[1], urls[2])

	var log output
	env.NC = clitest.ConnectTo(t, urls[2])
	env.Log = zerolog.New(&log).Level(zerolog.WarnLevel)
	m = must(mesh.New(env.NC, mesh.Config{Logger: env.Log}))(t)
	env.Relay(outbox.RelayConfig{})
	awaitBucketNoted(m)
	if log.Has("recreated") {
		t.Errorf("the relay says:\n%s", &log)
	}
	if memory := outcomes(m).Metadata["mesh.database"]; !strings.Contains(memory, unsure) {
		t.Errorf("the relay forgot which successes it doubts: %s", memory)
	}

	// A durable that is lost resumes at the checkpoint that was stored before the copy.
	name := must(engine.Of(m).Registry.Durables(t.Context()))(t)[0].Name
	must(0, m.JetStream().DeleteConsumer(t.Context(), "MESH_EVENTS", name))(t)
	env.Handle(command.Bridge(command.Commands{Mesh: m}))
	meshtest.Await(t, "the durable to be back", func() bool {
		durable, err := m.JetStream().Consumer(t.Context(), "MESH_EVENTS", name)
		if err == nil && durable.CachedInfo().Config.OptStartSeq != 2 {
			t.Errorf("it starts at message %d", durable.CachedInfo().Config.OptStartSeq)
		}
		return !errors.Is(err, jetstream.ErrConsumerNotFound)
	})
}
