//go:build full

package embedded_test

import (
	"context"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/admin/embedded"
	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// operate runs fn as the command line would, with the file env.
func (i *instance) operate(fn func(*mesh.Mesh) error) {
	t := i.site.t
	t.Helper()
	m := connect(t, i.variable("JETMESH_NATS_URL"))
	defer m.Conn().Close()
	if err := fn(m); err != nil {
		t.Fatal(err)
	}
}

func (i *instance) awaitOverview(text string, shown bool) {
	t := i.site.t
	t.Helper()
	meshtest.Await(t, "the overview to show or drop "+text, func() bool {
		req, err := http.NewRequestWithContext(t.Context(), "GET", i.variable("JETMESH_ADMIN_URL")+"/api/v1/admin/outbox/overview", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Close = true
		req.Header.Set("Authorization", "Bearer "+i.read("token"))
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		return err == nil && res.StatusCode == 200 && strings.Contains(string(body), text) == shown
	})
}

func TestStoreOfAnotherDatabaseIsNeverUsed(t *testing.T) {
	t.Parallel()
	prod, stage := newSite(t, pgtest.Pool(t, meshtest.Migrate)), newSite(t, pgtest.Pool(t, meshtest.Migrate))
	dir := t.TempDir()
	for _, s := range []*site{prod, stage, prod, stage} {
		i := s.start("shop", embedded.Config{Dir: dir, Subscriptions: orders(mesh.Permanent(io.EOF))})
		i.awaitActive().checkDeadLetters(0)
		s.AwaitStatus(s.write(), "failed")
		i.stop()
	}
	if !stage.log.Has("not the store of this database") {
		t.Error("want a warning about the other database's store")
	}
}

func TestNewFolderSaysWhatItLacks(t *testing.T) {
	t.Parallel()
	s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
	s.start("old", embedded.Config{}).awaitActive().stop()
	next := s.start("next", embedded.Config{}).awaitActive()
	for _, want := range []string{"jetmesh token create", "pauses"} {
		if !next.logged(want) {
			t.Errorf("the log lacks %q", want)
		}
	}
}

func TestDeployTurnsOrderOn(t *testing.T) {
	t.Parallel()
	s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
	dir := t.TempDir()
	for _, ordered := range []bool{false, true} {
		subs := orders(nil)
		subs[0].Unordered = !ordered
		id := s.write()
		i := s.start("shop", embedded.Config{Dir: dir, Subscriptions: subs}).awaitActive()
		s.AwaitStatus(id, "dispatched")
		i.operate(func(m *mesh.Mesh) error {
			list, err := engine.Of(m).Registry.Durables(t.Context())
			if len(list) != 1 || list[0].Ordered != ordered {
				t.Errorf("the durables are %+v, want one with Ordered %t", list, ordered)
			}
			return err
		})
		i.stop()
	}
}

func TestRefusedSubscriptionLeavesNATSToTheOperator(t *testing.T) {
	t.Parallel()
	s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
	old := s.start("old", embedded.Config{}).awaitActive()
	old.stop()
	renamed := orders(nil)
	renamed[0].Name = "sales"
	next := s.start("next", embedded.Config{Dir: old.dir, Subscriptions: renamed}).awaitReadyz(503, "waiting for an operator")
	next.operate(func(m *mesh.Mesh) error {
		_, err := engine.Of(m).Registry.EndSubscription(t.Context(), "orders", meshtype.RemoveOptions{})
		return err
	})
	next.awaitActive()
	s.AwaitStatus(s.write(), "dispatched")
}

func TestRestoredDumpIsAdoptedThroughTheEmbeddedNATS(t *testing.T) {
	t.Parallel()
	s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
	old := s.start("old", embedded.Config{}).awaitActive()
	s.AwaitStatus(s.write(), "dispatched")
	old.stop()
	if _, err := s.Pool.Exec(t.Context(), `update mesh.meta set home = '1/1'`); err != nil { // as in a dump of another database
		t.Fatal(err)
	}
	id := s.write()
	next := s.start("next", embedded.Config{Dir: old.dir}).awaitReadyz(503, "waiting for an operator: outbox: this database is a copy")
	client := http.Client{Timeout: time.Minute}
	defer client.CloseIdleConnections()
	res, err := client.Get(next.variable("JETMESH_ADMIN_URL") + eventsPath)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if body, _ := io.ReadAll(res.Body); res.StatusCode != 503 || !strings.Contains(string(body), "jetmesh outbox adopt") {
		t.Errorf("the console answers %d %s, want 503 and the remedy", res.StatusCode, body)
	}
	next.operate(func(m *mesh.Mesh) error {
		op := operator.Operator{DB: s.Pool, Mesh: m}
		adoption, err := op.Adoption(t.Context())
		if err != nil {
			return err
		}
		return op.Adopt(t.Context(), adoption)
	})
	s.AwaitStatus(id, "dispatched")
	if status := next.console(eventsPath, next.read("token")); status != 200 {
		t.Errorf("afterwards the console answers %d", status)
	}
}

func TestOverviewNamesASecondServiceThatWaits(t *testing.T) {
	t.Parallel()
	for _, folder := range []string{"same", "other"} {
		t.Run(folder, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
			active := s.start("shop", embedded.Config{}).awaitActive()
			mail := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
			cfg := embedded.Config{Subscriptions: append(orders(nil), mail)}
			if folder == "same" {
				cfg.Dir = active.dir
			}
			replica, second := s.prepare("replica", embedded.Config{}), s.prepare("mail", cfg)
			for _, i := range []*instance{replica, second} {
				i.ShortenPatience()
				i.start().awaitReadyz(200, "waiting until")
			}
			const text = "does not run its subscribers: mail"
			active.awaitOverview(text, true)
			if replica.logged(`"level":"warn"`) {
				t.Error("the replica has warned")
			}
			second.stop()
			active.awaitOverview(text, false)
		})
	}
}

func TestOverviewNamesARelayOnAnotherNATS(t *testing.T) {
	t.Parallel()
	s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
	_, nc := natstest.Start(t)
	meshtest.On(t, s.Pool, nc) // creates the streams
	m, err := mesh.New(nc, mesh.Config{Instance: "stray", Logger: s.Log})
	if err != nil {
		t.Fatal(err)
	}
	stray, err := outbox.NewRelay(s.Pool, m, outbox.RelayConfig{PollInterval: 100 * time.Millisecond, Logger: s.Log})
	if err != nil {
		t.Fatal(err)
	}
	stop := s.Run("stray", stray.Run)
	meshtest.Await(t, "the stray relay to work", func() bool { return stray.Stats().Active })
	shop := s.prepare("shop", embedded.Config{})
	shop.ShortenPatience()
	const text = "relay stray has the outbox's lease, but does not use the embedded NATS"
	shop.start().awaitActive().awaitOverview(text, true)
	id := s.write()
	stop()
	s.AwaitStatus(id, "dispatched")
	shop.awaitOverview(text, false)
}

func TestOverviewNamesALostStoreUntilItIsDismissed(t *testing.T) {
	t.Parallel()
	s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
	old := s.start("old", embedded.Config{}).awaitActive()
	old.stop()
	if _, err := os.Stat(filepath.Join(old.dir, "lost")); err == nil {
		t.Error("the first start has noted a loss")
	}
	if err := os.RemoveAll(filepath.Join(old.dir, "nats")); err != nil {
		t.Fatal(err)
	}
	s.start("next", embedded.Config{Dir: old.dir}).awaitActive().stop()
	again := s.prepare("again", embedded.Config{Dir: old.dir})
	again.ShortenPatience()
	again.start().awaitActive()
	for _, step := range []string{"jetmesh rules ls", "jetmesh subs set", filepath.Join(old.dir, "lost")} {
		again.awaitOverview(step, true)
	}
	if err := os.Remove(filepath.Join(old.dir, "lost")); err != nil {
		t.Fatal(err)
	}
	again.awaitOverview("jetmesh subs set", false)
}

func TestOlderCopyOfTheFolderIsALostStore(t *testing.T) {
	t.Parallel()
	for _, copied := range []string{"stopped", "running", "without files"} {
		t.Run(copied, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
			first := s.start("first", embedded.Config{}).awaitActive()
			if copied != "running" {
				first.stop()
			}
			snapshot := t.TempDir()
			err := fs.WalkDir(os.DirFS(first.dir), ".", func(path string, d fs.DirEntry, _ error) error {
				if d.IsDir() {
					return os.MkdirAll(filepath.Join(snapshot, path), 0o700)
				}
				data, err := os.ReadFile(filepath.Join(first.dir, path))
				if err != nil || copied == "without files" && strings.HasPrefix(path, "nats/") {
					return nil // a running NATS deletes files
				}
				return os.WriteFile(filepath.Join(snapshot, path), data, 0o600)
			})
			if err != nil {
				t.Fatal(err)
			}
			switch copied {
			case "stopped":
				s.start("second", embedded.Config{Dir: first.dir}).awaitActive().stop()
			case "running":
				first.stop()
			}
			restored := s.start("restored", embedded.Config{Dir: snapshot}).awaitActive()
			restored.read("lost")
			restored.stop()
			if s.start("again", embedded.Config{Dir: snapshot}).awaitActive().logged(lostStore) {
				t.Error("the new store was taken for outdated too")
			}
		})
	}
}

func TestOlderBackupOfPostgresKeepsTheStore(t *testing.T) {
	t.Parallel()
	s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
	exec := func(sql string) {
		if _, err := s.Pool.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	first := s.start("first", embedded.Config{}).awaitActive()
	first.stop()
	exec(`create table backup as select document from mesh.admin_backup where bucket = 'embedded'`)
	s.start("second", embedded.Config{Dir: first.dir}).awaitActive().stop()
	exec(`update mesh.admin_backup set document = (select document from backup) where bucket = 'embedded'`)
	if s.start("third", embedded.Config{Dir: first.dir}).awaitActive().logged(lostStore) {
		t.Error("the store was taken for outdated")
	}
}

// checkRefused runs an instance until it is ready or returns.
func (i *instance) checkRefused(want string) {
	t := i.site.t
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- i.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-ended; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Run of %s returned %v, want %q", i.name, err, want)
		}
	}()
	meshtest.Await(t, i.name+" to end or be ready", func() bool { return len(ended) > 0 || i.Ready() == nil })
}

func TestFolderInUseForAnotherOutboxIsRefused(t *testing.T) {
	t.Parallel()
	prod, stage := newSite(t, pgtest.Pool(t, meshtest.Migrate)), newSite(t, pgtest.Pool(t, meshtest.Migrate))
	dir := prod.start("shop", embedded.Config{}).awaitActive().dir
	stage.prepare("other database", embedded.Config{Dir: dir}).checkRefused("another database or schema")
	prod.prepare("other schema", embedded.Config{Dir: dir, Schema: "other"}).checkRefused("another database or schema")
}

func TestFolderInUseForAnotherServerOfTheImageIsRefused(t *testing.T) {
	t.Parallel()
	prod, stage := newSite(t, pgtest.Pool(t, meshtest.Migrate)), newSite(t, pgtest.Pool(t, meshtest.Migrate))
	prod.FromImage()
	stage.FromImage()
	dir := prod.start("shop", embedded.Config{}).awaitActive().dir
	stage.prepare("other server", embedded.Config{Dir: dir}).checkRefused("another database or schema")
	prod.start("replica", embedded.Config{Dir: dir}).awaitReadyz(200, "the process that uses the folder")
}

func TestStoreOfAnotherPrefixIsRefused(t *testing.T) {
	t.Parallel()
	s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
	old := s.start("old", embedded.Config{}).awaitActive()
	renamed := embedded.Config{Dir: old.dir, Mesh: mesh.Config{Prefix: "laundry"}}
	s.prepare("beside", renamed).checkRefused("Mesh.Prefix")
	old.stop()
	s.prepare("afterwards", renamed).checkRefused("Mesh.Prefix")
	back := s.start("back", embedded.Config{Dir: old.dir}).awaitActive()
	if status := back.console(eventsPath, back.read("token")); status != 200 {
		t.Errorf("the console answers the folder's token with %d", status)
	}
}

// The lease, the service, the relay and doctor each copy the pool.
func TestEverythingRunsOnAPoolFromNew2(t *testing.T) {
	t.Parallel()
	url := pgtest.URL(t, nil)
	open := func(url string) *pgxpool.Pool {
		pool, err := pgxpool.New2(t.Context(), url, pgxpool.Options{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(pool.Close)
		return pool
	}
	s := newSite(t, open(url))
	s.start("first", embedded.Config{Subscriptions: orders(nil)}).awaitActive()
	s.AwaitStatus(s.write(), outbox.StatusDispatched)

	findings := doctor.Run(t.Context(), doctor.Config{Pool: s.Pool.Config(), Timeout: meshtest.Patience}).Findings
	if !slices.ContainsFunc(findings, func(f doctor.Finding) bool {
		return f.Check == "postgres.connection" && f.Level == doctor.OK && f.Facts["database"] != ""
	}) {
		t.Errorf("doctor names no database: %+v", findings)
	}

	ctx, cancel := context.WithTimeout(t.Context(), meshtest.Patience)
	defer cancel()
	wrong := newSite(t, open(url+"&no_such_key=1")).prepare("second", embedded.Config{})
	if err := wrong.Migrate(ctx); err == nil || !strings.Contains(err.Error(), "connect to Config.DB") {
		t.Errorf("with a wrong URL, Migrate returned %v", err)
	}
}

func TestRunRefusesToUpgradeWhileARelayWorks(t *testing.T) {
	t.Parallel()
	s := newSite(t, pgtest.Pool(t, meshtest.Migrate))
	err := s.Pool.AcquireFunc(t.Context(), func(conn *pgxpool.Conn) error {
		return outbox.DefaultSchema.MigrateDown(t.Context(), conn.Conn(), 49, false)
	})
	if err != nil {
		t.Fatal(err)
	}
	renew := func(ctx context.Context) {
		_, _ = s.Pool.Exec(ctx, `update mesh.meta set lease_holder = 'old', lease_until = now() + interval '5 s'`) // fails only at the end
	}
	renew(t.Context())
	stopRelay := s.Run("renewals", func(ctx context.Context) error {
		for range retry.Every(ctx, 100*time.Millisecond) {
			renew(ctx)
		}
		return nil
	})
	ctx, cancel := context.WithTimeout(t.Context(), meshtest.Patience)
	defer cancel()
	if err := s.prepare("early", embedded.Config{}).Run(ctx); err == nil || !strings.Contains(err.Error(), "relay old still works") {
		t.Errorf("got %v, want a refusal that names the relay", err)
	}
	stopRelay()
	s.start("in time", embedded.Config{}).awaitReadyz(http.StatusOK, "ready")
}
