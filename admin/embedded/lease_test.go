//go:build full

package embedded_test

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin/embedded"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
)

const lostStore = "lacks the latest NATS store"

func (i *instance) checkDeadLetters(want int) {
	t := i.site.t
	t.Helper()
	m := connect(t, i.variable("JETMESH_NATS_URL"))
	defer m.Conn().Close()
	if letters, _, err := engine.Of(m).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{}, 10, ""); err != nil || len(letters) != want {
		t.Errorf("%s has %d dead letters (%v), want %d", i.name, len(letters), err, want)
	}
}

func TestRollingDeployInOneFolderKeepsDeadLetters(t *testing.T) {
	t.Parallel()
	s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
	old := s.start("old", embedded.Config{Subscriptions: orders(mesh.Permanent(errors.New("broken")))}).awaitActive()
	s.AwaitStatus(s.write(), "failed")
	next := s.start("next", embedded.Config{Dir: old.dir}).awaitReadyz(200, "waiting until the process that uses the folder "+old.dir)
	old.stop()
	next.awaitActive().checkDeadLetters(1)
	s.AwaitStatus(s.write(), "dispatched")
	if !next.logged("waiting until the active instance has stopped") || next.logged(lostStore) {
		t.Error("want a line about the wait, and none about a lost store")
	}
	s.checkOneServerAtATime()
}

func TestAnotherFolderWaitsBehindAPoolerThenWarns(t *testing.T) {
	t.Parallel()
	direct := pgtest.URL(t, nil)
	cfg, err := pgxpool.ParseConfig(pgtest.Bouncer(t, direct, 4) + "&pool_max_conns=16&default_query_exec_mode=exec")
	if err != nil {
		t.Fatal(err)
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	s := newSite(t, pool)
	if err := s.prepare("first", embedded.Config{}).Migrate(t.Context()); err != nil {
		t.Fatalf("migrating through the pooler: %v", err)
	}
	blue := s.start("blue", embedded.Config{MigrateURL: direct, Subscriptions: orders(mesh.Permanent(errors.New("broken")))}).awaitActive()
	s.AwaitStatus(s.write(), "failed")
	green := s.start("green", embedded.Config{}).awaitReadyz(200, blue.dir+" has stopped")
	blue.stop()
	id := s.write()
	green.awaitActive()
	s.AwaitStatus(id, "dispatched")
	if !green.logged(lostStore) || green.console(eventsPath, blue.read("token")) != 200 {
		t.Error("want a warning about the store, and the first token restored")
	}

	green.stop()
	s.start("blue again", embedded.Config{Dir: blue.dir}).awaitActive().checkDeadLetters(0)
	if aside, _ := filepath.Glob(filepath.Join(blue.dir, "nats.outdated-*")); len(aside) != 1 {
		t.Errorf("the stores set aside are %v, want blue's first", aside)
	}
	s.checkOneServerAtATime()
}

func TestFailedDeployLeavesTheStoreTheLatest(t *testing.T) {
	t.Parallel()
	s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
	old := s.start("old", embedded.Config{}).awaitActive()
	old.stop()
	invalid := mesh.Config{Topology: mesh.Topology{MaxBytes: 1 << 60}}
	if err := s.prepare("broken", embedded.Config{Mesh: invalid}).Run(t.Context()); err == nil {
		t.Fatal("Run accepted a stream that is larger than the disk")
	}
	if s.start("back", embedded.Config{Dir: old.dir}).awaitActive().logged(lostStore) {
		t.Error("the rollback lost its store")
	}
}

func TestLeaseOutlivesARestartOfPostgres(t *testing.T) {
	t.Parallel()
	postgres := meshtest.NewPostgres(t)
	s := newSite(t, postgres.Pool)
	first := s.start("first", embedded.Config{}).awaitActive()
	second := s.start("second", embedded.Config{}).awaitReadyz(200, "waiting until the instance at")
	postgres.KillAndStart(t)
	s.Pool.Reset()
	s.AwaitStatus(s.write(), "dispatched")
	first.awaitActive()
	second.awaitReadyz(200, "waiting until the instance at")
	if second.logged("nats ready") {
		t.Error("the second instance has started NATS")
	}
}

// A cuttable connection fails while cut is set.
type cuttable struct {
	net.Conn
	cut *atomic.Bool
}

func (c cuttable) Write(b []byte) (int, error) {
	if c.cut.Load() {
		return 0, errors.New("the line is cut")
	}
	return c.Conn.Write(b)
}

func TestInstanceThatIsCutOffStopsBeforeAnotherStarts(t *testing.T) {
	t.Parallel()
	s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
	var cut atomic.Bool
	line := pgtest.Reopen(t, s.Pool, func(cfg *pgx.ConnConfig) {
		dial := cfg.DialFunc
		cfg.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			return cuttable{conn, &cut}, err
		}
	})
	first, second := s.prepare("first", embedded.Config{DB: line}), s.prepare("second", embedded.Config{})
	first.ShortenLease()
	second.ShortenLease()
	first.start().awaitActive()
	second.start().awaitReadyz(200, "waiting until the instance at")
	cut.Store(true)
	id := s.write()
	second.awaitActive()
	s.AwaitStatus(id, "dispatched")
	first.awaitReadyz(503, "waiting until the database answers")
	cut.Store(false)
	first.awaitReadyz(200, second.dir+" has stopped")
	if !first.logged("cannot renew the lease") {
		t.Error("the first instance did not say why it stopped")
	}
	s.checkOneServerAtATime()
}

func TestOustedInstanceWaitsAndKeepsItsHandlersResources(t *testing.T) {
	t.Parallel()
	s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
	var ends atomic.Int32
	first := s.start("first", embedded.Config{Subscriptions: []mesh.Subscription{engine.AtEnd(orders(nil)[0], func() { ends.Add(1) })}}).awaitActive()
	setLease := func(assignments string) {
		if _, err := s.Pool.Exec(t.Context(), `update mesh.admin_backup set `+assignments+` where bucket = 'embedded'`); err != nil {
			t.Fatal(err)
		}
	}
	setLease(`revision = 1, saved_at = now() + '1 hour'`) // as a clone with the same host and folder takes it
	first.awaitReadyz(200, "waiting until the instance at")
	setLease(`revision = 0`)
	s.AwaitStatus(s.write(), "dispatched")
	early := ends.Load()
	first.stop()
	if early != 0 || ends.Load() != 1 {
		t.Errorf("AtEnd ran %d times before the stop and %d in all, want 0 and 1", early, ends.Load())
	}
}

func TestRestartAfterAKillDoesNotWaitForTheLease(t *testing.T) {
	t.Parallel()
	s, dir := newSite(t, pgtest.Pool(t, meshtest.Migrate)), t.TempDir()
	child := exec.CommandContext(t.Context(), os.Args[0])
	child.Env = append(os.Environ(), childDatabase+"="+s.Pool.Config().ConnString(), childDir+"="+dir)
	child.Stderr = s.log
	if _, err := child.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	s.AwaitStatus(s.write(), "dispatched")
	_ = child.Process.Kill()
	_ = child.Wait()
	id := s.write()
	next := s.start("next", embedded.Config{Dir: dir}).awaitActive()
	s.AwaitStatus(id, "dispatched")
	if next.logged("waiting until the active instance") || next.logged(lostStore) {
		t.Error("the restart waited for the killed instance, or lost its store")
	}
}
