//go:build full

package handlers

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/outbox/inbox"
	"jetmesh/internal/pg/sqltx"
	"jetmesh/mesh"
)

// Each of the first two runs ignores that its context has ended: between two statements, and during one.
func TestOnceSQLCommitsNothingAfterItsContextEnds(t *testing.T) {
	fixture.EachSQLDriver(t, func(t *testing.T, driver *fixture.SQLDriver) {
		env := fixture.WithEffects(t)
		pool := driver.On(t, env)
		begin := func(ctx context.Context) (inbox.Transaction[*sql.Tx], error) {
			tx, err := sqltx.OnPool(ctx, pool)
			return &inbox.SQL[*sql.Tx]{Tx: tx}, err
		}
		db := &inbox.DB[*sql.Tx]{Schema: "mesh", Begin: begin, Explain: func(err error) error { return err }}
		db.Bind(mesh.Subscription{})
		d := mesh.Delivery[[]byte]{Event: mesh.Event{ID: uuid.NewString()}}
		for run, want := range []int{0, 0, 1} {
			ctx, cancel := context.WithCancel(t.Context())
			err := inbox.Handler(db, func(ctx context.Context, tx *sql.Tx, d mesh.Delivery[[]byte]) error {
				err := sqlEffect(ctx, tx, d)
				switch run {
				case 0:
					cancel()
				case 1:
					time.AfterFunc(20*time.Millisecond, cancel)
					_, _ = tx.ExecContext(ctx, `select pg_sleep(5)`)
					<-ctx.Done()
				}
				return err
			})(ctx, d)
			cancel()
			if n := fixture.EffectsOf(t, env, d.ID); n != want || (err == nil) != (want == 1) || pool.Stats().InUse != 0 {
				t.Fatalf("run %d: %d effects, error %v, %d connections in use; want %d effects, an error only without one, and 0",
					run, n, err, pool.Stats().InUse, want)
			}
		}
	})
}

// The relay relies on the inbox's name to find the successes that a restored backup has lost.
func TestSQLInboxIsNamedAgainAfterAFailure(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	db, home := (&fixture.SQLDriver{Name: "pq"}).On(t, env), scan[string](t, env, `select mesh.home()`)
	name := func() (name string) {
		note := inbox.Note{Schema: "mesh", Event: &mesh.Event{ID: uuid.NewString()}}
		tx, err := sqltx.OnPool(t.Context(), db)
		if err != nil {
			t.Fatal(err)
		}
		defer tx.Rollback(t.Context())
		_, name, err = (&inbox.SQL[*sql.Tx]{Tx: tx}).Insert(t.Context(), note)
		if err != nil {
			t.Fatal(err)
		}
		return name
	}
	exec(t, env, `alter function mesh.home rename to real_home;
		create function mesh.home() returns text language plpgsql as $$ begin raise query_canceled; end $$`)
	during := name()
	exec(t, env, `drop function mesh.home; alter function mesh.real_home rename to home`)
	if after := name(); during != "mesh@" || after != "mesh@"+home {
		t.Errorf("the inbox is %q during the failure and %q after it, want mesh@ and mesh@%s", during, after, home)
	}
}
