//go:build full

package recovery

import (
	"context"
	"io"
	"os"
	osexec "os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/lab/testkit/tooltest"
	"jetmesh/mesh"
	"jetmesh/outbox"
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
	_, d.stopRelay = d.Relay(outbox.RelayConfig{})
	stop := d.subscribe()
	d.publish(0, 0)
	d.AwaitCount(outbox.StatusDispatched, 1)
	stop()
	d.publish(1, 2)
	meshtest.Await(t, "both copies, and their message", func() bool {
		return scan[int](t, d.Env, `select count(*) from mesh.outbox`) == 3 && d.Count(outbox.StatusDispatching) > 0
	})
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

// run runs one of Postgres' programs on the database, and returns its output.
func (d *dumped) run(program string, args ...string) string {
	d.t.Helper()
	tooltest.NeedPostgres(d.t, postgres.FindBinaries)
	bin, err := postgres.FindBinaries()
	if err != nil {
		d.t.Fatal(err)
	}
	out, err := osexec.Command(filepath.Join(bin, program), append(args, "-d", d.Pool.Config().ConnString())...).CombinedOutput()
	if err != nil {
		d.t.Fatalf("%s: %v: %s", program, err, out)
	}
	return string(out)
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

//test:slow
func TestRestoreUnderARunningRelayIsRecoveredFrom(t *testing.T) {
	t.Parallel()
	d := newDumped(t)
	d.run("pg_restore", "--clean", "--if-exists", d.file)
	d.Pool.Reset()
	d.subscribe()
	fixture.RecoverWhenAsked(t, d.Env, "wallet")
	d.requireRecovery()
}

// With --jobs, pg_restore makes a small table's trigger while it still builds a large table's index.
func TestHandlersAndRelaysWaitForTheLastPartOfADump(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	for last, reason := range map[string]string{
		"TRIGGER mesh inbox second_note": "trigger second_note of table inbox is missing",
		"INDEX mesh outbox_key":          "a unique index of table outbox is missing",
	} {
		t.Run(last, func(t *testing.T) {
			t.Parallel()
			shop := fixture.WithEffects(t)
			shop.Relay(outbox.RelayConfig{})
			billing := &dumped{Env: meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), shop.NC), t: t, file: filepath.Join(t.TempDir(), "dump")}
			fixture.EffectTable(t, billing.Env)
			var log logtest.Log
			billing.Log = zerolog.New(io.MultiWriter(&log, logtest.Tail(t)))
			billing.Handle(outbox.Handle(outbox.New(billing.Pool), mesh.RawRoute("billing", mesh.AnyType), fixture.Effect))
			shop.AwaitStatus(shop.Write(meshtest.Event("billing"))[0].Row.ID, outbox.StatusDispatched)
			relayed := *billing.Env
			var relayLog logtest.Log
			relayed.Log = zerolog.New(io.MultiWriter(&relayLog, logtest.Tail(t)))
			relayed.Relay(outbox.RelayConfig{})
			meshtest.Await(t, "the relay", func() bool { return relayLog.Has("relay works") })
			billing.run("pg_dump", "-Fc", "-f", billing.file)
			restore := func(isLast bool, args ...string) {
				entries := slices.DeleteFunc(strings.Split(billing.run("pg_restore", "--list", billing.file), "\n"), func(entry string) bool {
					return strings.Contains(entry, " "+last+" ") != isLast
				})
				list := billing.file + ".list"
				requireNoError(t, os.WriteFile(list, []byte(strings.Join(entries, "\n")), 0o600))
				billing.run("pg_restore", append(args, "--use-list", list, billing.file)...)
			}

			restore(false, "--clean", "--if-exists")
			id := shop.Write(meshtest.Event("billing"))[0].Row.ID
			meshtest.Await(t, "the handler's verdict", func() bool { return log.Has(reason) || fixture.EffectsOf(t, billing.Env, id) > 0 })
			if fixture.EffectsOf(t, billing.Env, id) > 0 {
				t.Fatal("the handler has run during the restore")
			}
			meshtest.Await(t, "the relay to wait", func() bool { return relayLog.Has(reason) })

			restore(true)
			shop.AwaitStatus(id, outbox.StatusDispatched)
			billing.AwaitStatus(billing.Write(meshtest.Event("billing"))[0].Row.ID, outbox.StatusDispatched)
			if effects := scan[int](t, billing.Env, `select count(*) from effect`); effects != 3 {
				t.Errorf("got %d effects of 3 events", effects)
			}
		})
	}
}
