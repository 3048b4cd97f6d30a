//go:build full

package backup_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// A pausedMesh has a NATS store that a test can replace.
type pausedMesh struct {
	*fixture
	server *natsd.Child
	dir    string
	until  time.Time
}

func newPausedMesh(t *testing.T) *pausedMesh {
	f := &pausedMesh{dir: filepath.Join(t.TempDir(), "store"), until: time.Now().Add(time.Hour).UTC()}
	f.server = natstest.Child(t, "-store", f.dir)
	nc, err := mesh.Connect(f.server.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	f.fixture = on(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc))
	return f
}

func (f *pausedMesh) must(_ any, err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *pausedMesh) restart(meanwhile func() error) {
	f.t.Helper()
	before := f.NC.Stats().Reconnects
	f.server.Kill()
	f.must(nil, errors.Join(meanwhile(), f.server.Restart(f.t.Context())))
	meshtest.Await(f.t, "the connection to be back", func() bool { return f.NC.Stats().Reconnects > before && f.NC.IsConnected() })
}

func (f *pausedMesh) loseStore() { f.restart(func() error { return os.RemoveAll(f.dir) }) }

func (f *pausedMesh) createStreams() error {
	return engine.Of(f.m).Topology.ApplyTopology(f.t.Context(), meshtest.Topology)
}

// place makes durables, as a starting service does. The subscription audit is a tap.
func (f *pausedMesh) place(names ...string) {
	f.t.Helper()
	var subs []mesh.Subscription
	for _, name := range names {
		sub := mesh.Handle(mesh.RawRoute(name, mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
		sub.Name = name
		if name == "audit" {
			sub = mesh.Tap(name, sub)
		}
		subs = append(subs, sub)
	}
	f.must(nil, engine.Of(f.NewMesh()).Place(f.t.Context(), subs...))
}

func (f *pausedMesh) pause(names ...string) {
	f.t.Helper()
	for _, name := range names {
		f.must(engine.Of(f.m).Registry.PauseSubscription(f.t.Context(), name, f.until, ""))
	}
}

func (f *pausedMesh) expectLost(b *backup.Backup, want ...string) {
	f.t.Helper()
	b.SavePauses(f.t.Context())
	if got, err := b.Unpaused(f.t.Context()); err != nil || !slices.Equal(got, want) {
		f.t.Fatalf("the lost pauses are %v, %v; want %v", got, err, want)
	}
}

func (f *pausedMesh) expectPausedUntil(name string, want time.Time) {
	f.t.Helper()
	s, err := engine.Of(f.m).Registry.Subscription(f.t.Context(), name)
	if err != nil || s.Durable == nil || !s.Durable.PausedUntil.Equal(want) {
		f.t.Errorf("%s has the durable %+v, %v; want a pause until %v", name, s.Durable, err, want)
	}
}

func (f *pausedMesh) copies() (n int) {
	f.t.Helper()
	f.must(nil, f.Pool.QueryRow(f.t.Context(), `select count(*) from mesh.admin_backup where key like 'pause.%'`).Scan(&n))
	return n
}

func TestOnlyPausesInForceComeBack(t *testing.T) {
	t.Parallel()
	f, ctx := newPausedMesh(t), t.Context()
	b, queue := f.backup(), hookstream.QueuePrefix+"1"
	checkpoints := engine.Of(f.m).Registry.Checkpoints
	names := []string{"audit", "mail", "resumed", "expired", "moving", "removed"}
	f.place(names...)
	f.must(nil, hookqueue.Of(f.m).Register(ctx, queue, []string{"mail"}))
	f.pause(append(names, queue)...)
	f.expectLost(b)

	f.must(engine.Of(f.m).Registry.ResumeSubscription(ctx, "resumed"))
	f.must(nil, engine.Of(f.m).Registry.RemoveSubscription(ctx, "removed", meshtype.RemoveOptions{Forget: true}))
	f.must(nil, checkpoints.Set(ctx, floors.ChangeJournal, map[string]any{"pauses": map[string]time.Time{"moving": {}, "mail": f.until}}))
	f.expectLost(b)
	f.must(f.Pool.Exec(ctx, `update mesh.admin_backup set document = document::jsonb || '{"until": "2020-01-01T00:00:00Z"}' where key like '%.expired'`))

	f.loseStore()
	f.expectLost(b, "audit", queue, "mail")
	f.must(b.RestorePauses(ctx, meshtest.Topology, func() error {
		if _, err := f.m.JetStream().Stream(ctx, "MESH_EVENTS"); !errors.Is(err, jetstream.ErrStreamNotFound) {
			t.Errorf("the events stream was created with the pauses: %v", err)
		}
		f.must(nil, f.createStreams())
		f.place(names...)
		for i, name := range names {
			if i < 2 {
				f.expectPausedUntil(name, f.until)
			} else {
				f.expectPausedUntil(name, time.Time{})
			}
		}
		return nil
	}))
	if queues, err := hookqueue.Of(f.m).List(ctx); err != nil || !queues[queue].PausedUntil.Equal(f.until) {
		t.Errorf("the queues are %+v, %v; want a paused one", queues, err)
	}
	f.expectLost(b)
	if n := f.copies(); n != 3 {
		t.Errorf("Postgres has %d copies, want 3", n)
	}
	f.loseStore()
	f.expectLost(b, "audit", queue, "mail")
}

func TestDecisionInOneOutboxEndsTheLossInAll(t *testing.T) {
	t.Parallel()
	f, ctx := newPausedMesh(t), t.Context()
	other := pgtest.Pool(t, meshtest.Migrate)
	shop, billing := f.backup(), f.backup(func(cfg *backup.Config) { cfg.DB = other })
	names := []string{"mail", "paused-anew", "sms"}
	f.place(names...)
	f.pause(names...)
	f.expectLost(shop)
	f.expectLost(billing)

	f.loseStore()
	f.must(nil, f.createStreams())
	f.place(names...)
	f.expectLost(shop, names...)
	f.expectLost(billing, names...)

	sooner := f.until.Add(-time.Minute)
	f.must(engine.Of(f.m).Registry.ResumeSubscription(ctx, "sms"))
	f.must(engine.Of(f.m).Registry.PauseSubscription(ctx, "paused-anew", sooner, ""))
	f.expectLost(shop, "mail")
	f.must(shop.RestorePauses(ctx, meshtest.Topology, f.createStreams))
	f.expectPausedUntil("mail", f.until)
	f.expectPausedUntil("paused-anew", sooner)
	f.expectPausedUntil("sms", time.Time{})

	f.must(engine.Of(f.m).Registry.ResumeSubscription(ctx, "mail")) // before billing's admin server has seen the restored pause
	f.expectLost(billing)
}

func TestPauseIsLostWhenTheStoreIsSetBack(t *testing.T) {
	t.Parallel()
	f, earlier := newPausedMesh(t), filepath.Join(t.TempDir(), "earlier")
	b := f.backup()
	f.place("mail")
	f.restart(func() error { return os.CopyFS(earlier, os.DirFS(f.dir)) })
	f.pause("mail")
	f.expectLost(b)
	f.restart(func() error { return errors.Join(os.RemoveAll(f.dir), os.CopyFS(f.dir, os.DirFS(earlier))) })
	f.expectLost(b, "mail")
	f.place("sms", "audit") // the bucket uses the lost revision again
	f.expectLost(b, "mail")
}

func TestRunCopiesPausesAndLogsTheirLoss(t *testing.T) {
	t.Parallel()
	f := newPausedMesh(t)
	f.place("mail")
	f.pause("mail")
	stop := f.Run("backup", f.backup().Run)
	meshtest.Await(t, "the pause's copy", func() bool { return f.copies() == 1 })
	f.place("sms")
	f.pause("sms")
	meshtest.Await(t, "the copy of a later pause", func() bool { return f.copies() == 2 })
	stop()

	f.loseStore()
	var log logtest.Log
	f.Run("backup", f.backup(func(cfg *backup.Config) { cfg.Logger = zerolog.New(&log) }).Run)
	meshtest.Await(t, "the warning", func() bool { return log.Has("NATS has lost the pauses", `["mail","sms"]`) })
}
