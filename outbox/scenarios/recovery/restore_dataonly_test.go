//go:build full

package recovery

import (
	"context"
	"errors"
	osexec "os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/retry"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/internal/testkit/tooltest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/internal/testkit/fixture"
)

// A dumped is a mesh with a dump in which the visits 1 and 2 wait for an ordered subscriber. The subscriber has since
// handled them and the visits 3 and 4, and has stopped. The relay still runs.
type dumped struct {
	*meshtest.Env
	t         *testing.T
	file      string
	stopRelay func()
}

func newDumped(t *testing.T) *dumped {
	t.Helper()
	d := &dumped{Env: meshtest.New(t), t: t, file: filepath.Join(t.TempDir(), "dump")}
	exec(t, d.Env, `create table visit (seq serial, n int, position bigint)`)
	d.stopRelay = d.Run("relay", d.superviseRelay)
	stop := d.subscribe()
	d.publish(0, 0)
	d.AwaitCount(outbox.StatusDispatched, 1)
	stop()
	d.publish(1, 2)
	d.AwaitCount(outbox.StatusDispatching, 2)
	d.run("pg_dump", "-Fc", "-f", d.file)
	stop = d.subscribe()
	d.publish(3, 4)
	d.AwaitCount(outbox.StatusDispatched, 5)
	stop()
	m := d.NewMesh()
	meshtest.Await(t, "the report of all visits", func() bool {
		r, err := subscribers.Open(m.JetStream(), m.Names).Report(t.Context(), scan[string](t, d.Env, fixture.SourceID))
		return err == nil && r.Head == 5
	})
	return d
}

// superviseRelay runs a relay, and starts it again if it ends because it looked at a schema that was half restored.
func (d *dumped) superviseRelay(ctx context.Context) error {
	for b := retry.Start(20*time.Millisecond, time.Second); ctx.Err() == nil; b.Wait(ctx) {
		relay, err := outbox.NewRelay(d.Pool, d.NewMesh(), outbox.RelayConfig{Logger: d.Log})
		if err != nil {
			return err
		}
		if err := relay.Run(ctx); !errors.As(err, new(*outbox.SchemaError)) {
			return err
		}
	}
	return nil
}

// run runs one of Postgres' programs on the database.
func (d *dumped) run(program string, args ...string) {
	d.t.Helper()
	tooltest.NeedPostgres(d.t, postgres.FindBinaries)
	bin, err := postgres.FindBinaries()
	if err != nil {
		d.t.Fatal(err)
	}
	if out, err := osexec.Command(filepath.Join(bin, program), append(args, "-d", d.Pool.Config().ConnString())...).CombinedOutput(); err != nil {
		d.t.Fatalf("%s: %v: %s", program, err, out)
	}
}

func (d *dumped) publish(from, to int) {
	exec(d.t, d.Env, `select mesh.publish('visited', 'member', '1', n::text::jsonb) from generate_series($1::int, $2::int) n`, from, to)
}

func (d *dumped) subscribe() (stop func()) {
	route := mesh.Topic[int]{Type: "visited"}.Subscriber("wallet", mesh.FromOldest)
	sub := outbox.Handle(outbox.New(d.Pool), route, func(ctx context.Context, tx pgx.Tx, v mesh.Delivery[int]) error {
		_, err := tx.Exec(ctx, `insert into visit (n, position) values ($1, $2)`, v.Payload, v.Position)
		return err
	})
	sub.Ordered = true
	_, stop = d.Handle(sub)
	return stop
}

// requireRecovery publishes a new visit, which must follow the dump's visits and get a position that nobody has seen.
func (d *dumped) requireRecovery() {
	d.t.Helper()
	d.publish(5, 5)
	meshtest.Await(d.t, "the new visit", func() bool { return scan[bool](d.t, d.Env, `select exists (select from visit where n = 5)`) })
	if got, want := scan[[]int](d.t, d.Env, `select array_agg(n order by seq) from visit`), []int{0, 1, 2, 5}; !slices.Equal(got, want) {
		d.t.Errorf("got the visits %v, want %v", got, want)
	}
	if position := scan[int](d.t, d.Env, `select position from visit where n = 5`); position <= 5 {
		d.t.Errorf("the new visit has position %d, which a lost one had", position)
	}
}

func TestDataOnlyRestoreIsRecoveredFrom(t *testing.T) {
	t.Parallel()
	d := newDumped(t)
	d.stopRelay()
	fixture.GaveBack(t, d.Env)
	former := scan[string](t, d.Env, fixture.SourceID)
	restored := *d.Env
	restored.Pool = pgtest.Pool(t, meshtest.Migrate)
	d.Env = &restored
	exec(t, d.Env, `update mesh.meta set home = mesh.home()`) // as if it was migrated here, not made from a template
	exec(t, d.Env, `create table visit (seq serial, n int, position bigint)`)
	args := []string{"--data-only", d.file}
	for _, name := range []string{"outbox", "outbox_seq_seq", "inbox", "topic", "topic_event", "topic_event_seq_seq", "topic_subscriber", "visit", "visit_seq_seq"} {
		args = append(args, "--table", name) // the other tables are empty, or keep the rows of the migration
	}
	d.run("pg_restore", args...)
	fixture.Adopt(t, fixture.Operator(d.Env, d.NewMesh()), former)
	d.Relay(outbox.RelayConfig{})
	d.subscribe()
	d.requireRecovery()
}

func TestRestoreUnderARunningRelayIsRecoveredFrom(t *testing.T) {
	t.Parallel()
	d := newDumped(t)
	d.run("pg_restore", "--clean", "--if-exists", d.file)
	d.Pool.Reset()
	d.subscribe()
	fixture.RecoverWhenAsked(t, d.Env, "wallet")
	d.requireRecovery()
}
