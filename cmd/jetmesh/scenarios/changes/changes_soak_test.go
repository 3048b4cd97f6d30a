//go:build soak

package changes

import (
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestSoakChangeGoesOnAfterSIGKILL(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	path := clitest.Program(t)
	c.Deploy("old", clitest.ServiceCode{Name: "mail", Consumers: "mail"})
	c.Traffic("mail")
	c.Failing("mail")
	c.Works("old")
	move := []string{"subs", "move", "mail", "mailer", "--no-inbox"}
	for _, reached := range []func() bool{
		func() bool { d := durable(c, "mail"); return d == nil || d.Paused },
		func() bool { return durable(c, "mail") == nil },
	} {
		cmd := exec.CommandContext(t.Context(), path, c.AsOperator(move)...)
		c.Check(cmd.Start())
		meshtest.Await(t, "the command's next stage", reached)
		c.Check(cmd.Process.Kill())
		_ = cmd.Wait() // it was killed
	}
	c.Jetmesh(exitOK, "mailer now owns mail", move...)
	c.Deploy("new", clitest.ServiceCode{Name: "mailer", Consumers: "mail"})
	c.EachOnce()
}

// Each run is cut at the first write to NATS at which no earlier run was cut.
func TestSoakChangeIsInterruptedAtEachWrite(t *testing.T) {
	write := regexp.MustCompile(`PUB (\$KV\.\S+|mesh\.\S+|\$JS\.API\.(CONSUMER\.(PAUSE|DELETE|CREATE)\.\w+\.own_|STREAM\.(PURGE|MSG\.DELETE))\S+)`)
	for name, mv := range map[string]mesh.Move{
		"rename": {From: "shop", To: "billing"},
		"split":  {From: "shop", To: "billing", Consumers: []string{"bills"}},
		"merge":  {From: "shop", To: "mail"},
	} {
		t.Run(name, func(t *testing.T) {
			c := clitest.NewChangingMesh(t)
			c.Deploy("shop", clitest.ServiceCode{Name: "shop", Consumers: "orders,bills"})
			c.Deploy("mail", clitest.ServiceCode{Name: "mail", Consumers: "mail"})
			c.Traffic("orders", "bills", "mail")
			c.Failing("orders")
			replayed := c.Failing("bills")
			_, err := operator.Operator{DB: c.Pool, Mesh: c.Admin}.Replay(t.Context(), replayed, operator.Action{})
			c.Check(err)
			c.AwaitStatus(replayed, outbox.StatusFailed)
			c.Works("shop")
			cuts := map[string]bool{}
			for finished := false; !finished; {
				previous, cut := "", false
				finished = moveUntil(c, mv, operator.MoveOptions{NoInbox: true}, func(p []byte) bool {
					if subject := string(write.Find(p)); !cut && subject != "" && !strings.HasSuffix(subject, "change.lock") {
						step := previous + subject
						previous = subject
						cut = !cuts[step]
						cuts[step] = true
					}
					return cut
				})
			}
			t.Logf("%d interruptions", len(cuts))
			if len(cuts) < 20 {
				t.Error("the pattern misses writes")
			}
			s, err := engine.Of(c.Admin).Registry.Subscription(t.Context(), mv.To)
			c.Check(err)
			c.Deploy("new", clitest.ServiceCode{Name: mv.To, Consumers: strings.Join(s.Consumers, ",")})
			c.EachOnce()
		})
	}
}

func TestSoakChangesOnTheWayToACluster(t *testing.T) {
	c, cluster := clitest.ChangingMeshOn(t, meshtest.StartRolesWith(t, clitest.CopyRights)), natstest.Cluster(t)
	code := clitest.ServiceCode{Name: "mail", Consumers: "mail"}
	stop := c.Deploy("old", code)
	c.Traffic("mail")
	c.Failing("mail")
	c.Works("old")
	stop()
	c.StopRelay()
	c.Jetmesh(exitOK, "the copy is complete", "topology", "copy", "--to-nats-url", cluster.URL(), "--to-replicas", "3")
	cluster.AwaitCurrent()
	var err error
	c.NC, err = cluster.Connect()
	c.Check(err)
	t.Cleanup(c.NC.Close)
	c.Admin, err = mesh.New(c.NC, mesh.Config{Logger: c.Log})
	c.Check(err)
	c.Check(engine.Of(c.Admin).Topology.VerifyTopology(t.Context(), mesh.Topology{Replicas: 3}))
	c.Relay(outbox.RelayConfig{})
	c.Deploy("moved", code)
	c.Works("moved")
	c.Jetmesh(exitOK, "is ordered", "subs", "set", "mail", "--ordered", "--nats-url", cluster.URL())
	c.Works("moved")
	c.Jetmesh(exitOK, "mailer now owns mail", "subs", "move", "mail", "mailer", "--no-inbox", "--nats-url", cluster.URL())
	c.Deploy("new", clitest.ServiceCode{Name: "mailer", Consumers: "mail"})
	c.Works("new")
	c.EachOnce()
}

func TestSoakChangesOfManyEvents(t *testing.T) {
	const published, stored = 12_000, 100_000
	c := clitest.NewChangingMesh(t)
	timed := func(want string, args ...string) {
		began := time.Now()
		c.Jetmesh(exitOK, want, args...)
		t.Log(time.Since(began))
	}
	write := func(consumer string, n int) (written []outbox.Written) {
		for range n / 1000 {
			written = append(written, c.Write(slices.Repeat([]mesh.Event{meshtest.Event(consumer)}, 1000)...)...)
		}
		return written
	}
	c.Deploy("old", clitest.ServiceCode{Name: "mail", Consumers: "mail"})
	c.Failing("mail")
	for _, w := range write("mail", published) {
		c.ExpectEffect(w.Row.ID)
	}
	c.AwaitCount(outbox.StatusDispatched, published)
	c.Failing("mail")
	_, err := c.Pool.Exec(t.Context(), `insert into mesh.inbox select 'mail', 'mail', 'order.created', n, n, now() - interval '1 day' from generate_series(1, $1::int) n`, stored)
	c.Check(err)
	timed(fmt.Sprint(stored, " inbox notes copied, 2 unsettled"), "subs", "move", "mail", "mailer")
	stop := c.Deploy("new", clitest.ServiceCode{Name: "mailer", Consumers: "mail"})
	c.EachOnce()
	stop()
	write("mail", 3000)
	c.AwaitCount(outbox.StatusDispatching, 3000)
	timed("3000 events skipped", "subs", "give-up", "mail", "--yes")
	write("fax", stored)
	timed(fmt.Sprint(stored, " events skipped"), "subs", "give-up", "fax", "--yes")
}
