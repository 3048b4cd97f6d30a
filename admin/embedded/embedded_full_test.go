//go:build full

package embedded_test

import (
	"context"
	"errors"
	"jetmesh"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin"
	"jetmesh/admin/embedded"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/devserver/natsroles"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/service"
)

func TestFirstStartNeedsOnlyPostgresAndLogsNoWarning(t *testing.T) {
	t.Parallel()
	s := newSite(t, pgtest.Pool(t, nil))
	mail := outbox.Handle(outbox.New(s.Pool), OrderPlaced.Subscriber("mail", mesh.FromOldest), func(context.Context, pgx.Tx, mesh.Delivery[Order]) error { return nil })
	mail.Concurrency = 8 // leaves connections to the application
	first := s.start("first", embedded.Config{Dir: filepath.Join(t.TempDir(), "new"), Subscriptions: append(orders(nil), mail), Commands: true}).awaitActive()
	s.write()
	s.publish("1")
	s.AwaitCount("dispatched", 2)
	if res := first.get("/metrics"); !strings.Contains(res.Body.String(), `jetmesh_outbox_lease_held{schema="mesh"} 1`) {
		t.Errorf("/metrics answers %d %s, want the relay's metrics", res.Code, res.Body)
	}

	token, natsURL := first.read("token"), first.variable("JETMESH_NATS_URL")
	if page, anonymous, known := first.console("/", ""), first.console(eventsPath, ""), first.console(eventsPath, token); page != 200 || anonymous != 401 || known != 200 {
		t.Errorf("the console answers %d, and the API %d without and %d with the token; want 200, 401 and 200", page, anonymous, known)
	}
	for _, file := range []string{"token", "env"} {
		if info, err := os.Stat(filepath.Join(first.dir, file)); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("the file %s is %v (%v), want mode 0600", file, info, err)
		}
	}
	m := connect(t, natsURL)
	if err := engine.Of(m).Topology.VerifyTopology(t.Context(), mesh.Topology{MaxBytes: 256 << 20}); err != nil || !strings.Contains(natsURL, "@127.0.0.1:") {
		t.Errorf("the command line's URL gives %v, want small streams on loopback", err)
	}
	m.Conn().Close()

	first.stop()
	if log := s.log.String(); strings.Contains(log, `"level":"warn"`) || strings.Contains(log, `"level":"error"`) || strings.Contains(log, token) {
		t.Error("the log has a warning, an error or the token")
	}

	again := s.start("again", embedded.Config{Dir: first.dir, Mesh: mesh.Config{Topology: mesh.Topology{MaxBytes: 300 << 20}}}).awaitActive()
	if err := engine.Of(connect(t, again.variable("JETMESH_NATS_URL"))).Topology.VerifyTopology(t.Context(), mesh.Topology{MaxBytes: 300 << 20}); err != nil {
		t.Errorf("the stream did not get its new size: %v", err)
	}
	if again.logged("created the first token") || again.console(eventsPath, token) != 200 {
		t.Error("the second start did not keep the first token")
	}
}

// A waiting instance is ready, so a later error would come after the deploy has stopped the active instance.
func TestWrongSettingsOfThePartsAreFoundBeforeWaiting(t *testing.T) {
	t.Parallel()
	pool, invalid := pgtest.Pool(t, nil), orders(nil)
	invalid[0].Concurrency = -1
	for want, cfg := range map[string]embedded.Config{
		"concurrency":        {Subscriptions: invalid},
		"relay.retention":    {RelayConfig: outbox.RelayConfig{Retention: time.Second}},
		"checkpointInterval": {Mesh: mesh.Config{CheckpointInterval: -1}},
		"Mesh.Domain":        {Mesh: mesh.Config{Domain: "hub"}},
		"hosts":              {Admin: admin.Config{Hosts: []string{"shop:8090"}}},
		"Admin.Login":        {Admin: admin.Config{Login: func(*http.Request) (*admin.User, error) { return nil, nil }}},
	} {
		cfg.DB = pool
		cfg.Dir = t.TempDir()
		if _, err := embedded.New(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("New returned %v, want %q", err, want)
		}
	}
}

// The test follows "Move to a NATS server" in docs/operating/embedded.md.
func TestMoveToARealNATSLosesNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
	var mu sync.Mutex
	mailed := map[string]int{}
	mail := mesh.Handle(OrderPlaced.Subscriber("mail", mesh.FromOldest), func(_ context.Context, d mesh.Delivery[Order]) error {
		mu.Lock()
		defer mu.Unlock()
		mailed[d.AggregateID]++
		return nil
	})
	retrying := mesh.Handle(mesh.RawRoute("slow", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return errors.New("not yet") })
	retrying.Backoff = mesh.Backoff{Base: 24 * time.Hour, Cap: 24 * time.Hour}
	old := s.start("old", embedded.Config{Subscriptions: append(orders(mesh.Permanent(errors.New("broken"))), mail, retrying)}).awaitActive()
	dead, waiting := s.write(), s.Write(meshtest.Event("slow"))[0].Row.ID
	s.publish("before")
	s.AwaitCount("failed", 2)
	s.AwaitCount("dispatched", 1)

	old.stop()
	s.publish("meanwhile")
	store := t.TempDir()
	if err := os.CopyFS(store, os.DirFS(filepath.Join(old.dir, "nats"))); err != nil {
		t.Fatal(err)
	}
	names, _ := mesh.NewNames("")
	passwords := natsroles.NewPasswords(names)
	server := natstest.Run(t, natsd.Config{ConfigText: natsd.Define(jetmesh.NATSConf, passwords), StoreDir: store})
	url := func(role mesh.Role) string {
		u, _ := natsroles.URL(server.URL(), names, role, passwords)
		return u
	}
	m := connect(t, url(mesh.RoleAdmin))
	if _, err := engine.Of(m).Topology.ChangeStreams(t.Context(), mesh.Topology{MaxBytes: 512 << 20}, nil); err != nil {
		t.Fatal(err)
	}
	if record, _, err := engine.Of(m).Ledger.Record(t.Context(), "slow", waiting); err != nil || record == nil || record.ErrorMessage != "not yet" {
		t.Errorf("the failure record is %+v (%v), want the one from before the move", record, err)
	}
	if tokens, err := admin.NewTokens(m, s.Log).List(t.Context()); err != nil || len(tokens) != 1 {
		t.Errorf("the tokens are %v (%v), want the first", tokens, err)
	}

	// The subscriber runs without its declaration, so its copies show that NATS still knows it.
	mailOnly := mesh.Handle(OrderPlaced.For("mail"), func(_ context.Context, d mesh.Delivery[Order]) error {
		mu.Lock()
		defer mu.Unlock()
		mailed[d.AggregateID]++
		return nil
	})
	stop := s.Run("service", func(ctx context.Context) error {
		return service.Run(ctx, service.Config{DB: s.Pool, NATSURL: url(mesh.RoleHandler), RelayNATSURL: url(mesh.RoleRelay),
			Subscriptions: append(orders(nil), mailOnly, retrying), Logger: s.Log})
	})
	defer stop()
	letters, _, err := engine.Of(m).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{}, 10, "")
	if err != nil || len(letters) != 1 {
		t.Fatalf("the dead letters are %v (%v), want one", letters, err)
	}
	if _, err := (operator.Operator{DB: s.Pool, Mesh: m}).ReplayDead(t.Context(), letters[0].Seq, operator.Action{By: "test"}); err != nil {
		t.Fatal(err)
	}
	s.AwaitStatus(dead, "dispatched")
	s.AwaitCount("dispatched", 3)
	mu.Lock()
	defer mu.Unlock()
	if mailed["before"] != 1 || mailed["meanwhile"] != 1 {
		t.Errorf("the subscriber handled %v, want each event once", mailed)
	}
}
