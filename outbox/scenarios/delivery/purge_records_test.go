//go:build full

package delivery

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A failed event's row, record and dead letter live equally long.
func TestRowRecordAndDeadLetterLiveEquallyLong(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	var h fixture.Switchable
	h.Set(mesh.Permanent(errors.New("no")))
	env.Relay(outbox.RelayConfig{})
	m, _ := env.Handle(h.On("orders"))
	op := fixture.Operator(env, m)
	written := env.Write(meshtest.Event("orders"), meshtest.Event("orders"), meshtest.Event("orders"))
	ids := map[string]string{}
	for i, name := range []string{"failed", "replayed", "skipped"} {
		ids[name] = written[i].Row.ID
		env.AwaitStatus(ids[name], outbox.StatusFailed)
	}
	h.Set(nil)
	if _, err := op.Replay(t.Context(), ids["replayed"], operator.Action{}); err != nil {
		t.Fatal(err)
	}
	row := env.AwaitStatus(ids["replayed"], outbox.StatusDispatched)
	if _, err := op.Skip(t.Context(), ids["skipped"], operator.Action{}); err != nil {
		t.Fatal(err)
	}
	fixture.AwaitAcked(t, env, "orders", 4)
	source := scan[string](t, env, `select source_id::text from mesh.meta`)
	// An endpoint's queue has given one up that its owner has settled, and an event of another outbox died.
	js := fixture.RelayJetStream(t, env.NC)
	bury := func(e mesh.Event, subscription string) {
		msg := e.Message("mesh.dead."+subscription+".orders.order.created", uuid.NewString())
		msg.Header["mesh-subscription"] = []string{subscription}
		msg.Header["mesh-died-at"] = []string{time.Now().UTC().Format(time.RFC3339Nano)}
		data, err := json.Marshal(meshtype.Record{EventID: e.ID, Subscription: subscription, Source: e.Source, Consumer: "orders", EventType: "order.created",
			Status: map[bool]string{true: meshtype.RecordFailed, false: meshtype.RecordDispatched}[subscription == "hook_1"], Exhausted: true, UpdatedAt: time.Now()})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := js.PublishMsg(msg); err != nil {
			t.Fatal(err)
		}
		if _, err := js.Publish("$KV.mesh-failures."+subscription+"."+e.ID, data); err != nil {
			t.Fatal(err)
		}
	}
	queued := row.Event
	queued.Source = source
	bury(queued, "hook_1")
	foreign := meshtest.Event("orders")
	foreign.ID = uuid.NewString()
	foreign.Source = uuid.NewString()
	foreign.TraceID = "t"
	bury(foreign, "orders")

	check := func(what string, wantRecords map[string]string, wantDead map[string]bool) {
		t.Helper()
		if diff := cmp.Diff(wantRecords, fixture.Records(t, m)); diff != "" {
			t.Errorf("%s: records (-want +left)\n%s", what, diff)
		}
		if diff := cmp.Diff(wantDead, fixture.DeadIDs(t, m)); diff != "" {
			t.Errorf("%s: dead letters (-want +left)\n%s", what, diff)
		}
	}
	all := fixture.Records(t, m)
	dead := fixture.DeadIDs(t, m)
	if len(all) != 5 || len(dead) != 5 {
		t.Fatalf("records %v, dead letters %v", all, dead)
	}
	purge := func(retention time.Duration) {
		t.Helper()
		p := fixture.Purger(t, env, retention, 2*fixture.Week)
		if err := p.Ledger(t.Context()); err != nil {
			t.Fatal(err)
		}
		rows(t, p)
		if err := p.Ledger(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	purge(time.Hour)
	check("young", all, dead)
	if n := len(left(t, env)); n != 1 || left(t, env)["orders"] != 3 {
		t.Errorf("rows %v", left(t, env))
	}
	purge(time.Millisecond)
	check("old", map[string]string{"orders." + ids["failed"]: meshtype.RecordFailed, "hook_1." + ids["replayed"]: meshtype.RecordFailed, "orders." + foreign.ID: meshtype.RecordDispatched},
		map[string]bool{"orders." + ids["failed"]: true, "hook_1." + ids["replayed"]: true, "orders." + foreign.ID: true})
	if got := env.Count(outbox.StatusFailed); got != 1 || left(t, env)["orders"] != 1 {
		t.Errorf("rows %v", left(t, env))
	}
	if open, err := engine.Of(m).Ledger.OpenDecisions(t.Context()); err != nil || len(open) != 0 {
		t.Errorf("open decisions %+v, error %v; want none", open, err)
	}
	// The failed one can still be replayed.
	if _, err := op.Replay(t.Context(), ids["failed"], operator.Action{}); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(ids["failed"], outbox.StatusDispatched)
}

// The message of a skipped event waits for a handler that is away for longer than the retention. Without the record it
// would be handled.
func TestRecordOutlivesTheMessagesItSpeaksOf(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	fixture.Own(t, env, "orders")
	env.Relay(outbox.RelayConfig{})
	m, err := mesh.New(env.NC, mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusDispatching)
	if _, err := fixture.Operator(env, m).Skip(t.Context(), id, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	p := fixture.Purger(t, env, time.Millisecond, fixture.Week)
	if gone, _ := rows(t, p); gone != 1 {
		t.Fatalf("%d rows purged", gone)
	}
	if err := p.Ledger(t.Context()); err != nil {
		t.Fatal(err)
	}
	if n := len(fixture.Records(t, m)); n != 1 {
		t.Fatalf("%d records", n)
	}
	var s fixture.Sink
	env.Handle(s.On("orders"))
	fixture.AwaitAcked(t, env, "orders", 1)
	if s.Has(id) {
		t.Error("a skipped event was handled")
	}
	if err := p.Ledger(t.Context()); err != nil {
		t.Fatal(err)
	}
	if left := fixture.Records(t, m); len(left) != 0 {
		t.Errorf("records %v", left)
	}
}

// An operator who changes a record while it is purged keeps it.
func TestRecordThatChangedIsNotForgotten(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m, err := mesh.New(env.NC, mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	rec := &meshtype.Record{EventID: uuid.NewString(), Subscription: "orders", Generation: 1, Status: meshtype.RecordSkipped, UpdatedAt: time.Now()}
	if err := engine.Of(m).Ledger.Decide(t.Context(), rec, 0); err != nil {
		t.Fatal(err)
	}
	_, old, err := engine.Of(m).Ledger.Record(t.Context(), "orders", rec.EventID)
	if err != nil {
		t.Fatal(err)
	}
	rec.Generation = 2
	rec.Status = meshtype.RecordReplaying
	if err := engine.Of(m).Ledger.Decide(t.Context(), rec, old); err != nil {
		t.Fatal(err)
	}
	if err := engine.Of(m).Ledger.ForgetRecord(t.Context(), "orders", rec.EventID, old); err != nil {
		t.Fatal(err)
	}
	got, now, err := engine.Of(m).Ledger.Record(t.Context(), "orders", rec.EventID)
	if open, _ := engine.Of(m).Ledger.OpenDecisions(t.Context()); err != nil || got == nil || got.Generation != 2 || len(open) != 1 || open[0].Generation != 2 {
		t.Fatalf("record %+v, open %+v, error %v; want a record and one open decision, both of generation 2", got, open, err)
	}
	if err := engine.Of(m).Ledger.ForgetRecord(t.Context(), "orders", rec.EventID, now); err != nil {
		t.Fatal(err)
	}
	if got, _, err := engine.Of(m).Ledger.Record(t.Context(), "orders", rec.EventID); err != nil || got != nil {
		t.Errorf("record %+v, error %v; want no record", got, err)
	}
	if open, err := engine.Of(m).Ledger.OpenDecisions(t.Context()); err != nil || len(open) != 0 {
		t.Errorf("open %+v, error %v; want no open decision", open, err)
	}
}

func TestNotesOutliveTheirEvents(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	aged(t, env, "failed", outbox.StatusFailed, 100*fixture.Week, -1, 1)
	aged(t, env, "settled", outbox.StatusDispatched, 100*fixture.Week, 100*fixture.Week, 1)
	aged(t, env, "settled-late", outbox.StatusDispatched, 100*fixture.Week, time.Hour, 1)
	note := func(key, event string, age time.Duration, n int) {
		exec(t, env, `insert into mesh.inbox select 'orders', 'orders', 'order.created', $1 || i, $2, now() - $3::float8 * interval '1 s' from generate_series(1, $4::int) i`, key, event, age.Seconds(), n)
	}
	elsewhere := uuid.NewString()
	data, err := json.Marshal(meshtype.Record{EventID: elsewhere, Subscription: "orders", Source: uuid.NewString(), Status: meshtype.RecordFailed, UpdatedAt: time.Now().Add(-10 * fixture.Week)})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := fixture.RelayJetStream(t, env.NC).Publish("$KV.mesh-failures.orders."+elsewhere, data); err != nil {
		t.Fatal(err)
	}
	rowOf := func(consumer string) string {
		return scan[string](t, env, `select id::text from mesh.outbox where consumer = $1`, consumer)
	}
	note("young", uuid.NewString(), 3*fixture.Week, 2)
	note("old", uuid.NewString(), 5*fixture.Week, 2500)
	note("odd", "no uuid", 5*fixture.Week, 2)
	note("kept-failed", rowOf("failed"), 5*fixture.Week, 1100) // more than a statement takes, all of one instant
	note("kept-late", rowOf("settled-late"), 5*fixture.Week, 2)
	note("settled", rowOf("settled"), 5*fixture.Week, 2)
	note("kept-elsewhere", elsewhere, 5*fixture.Week, 2)
	note("oldest", uuid.NewString(), 50*fixture.Week, 2)
	p := fixture.Purger(t, env, fixture.Week, 4*fixture.Week)
	if err := p.Ledger(t.Context()); err != nil {
		t.Fatal(err)
	}
	got := map[string]int{}
	rows, err := env.Pool.Query(t.Context(), `select rtrim(key, '0123456789'), count(*) from mesh.inbox group by 1`)
	if err != nil {
		t.Fatal(err)
	}
	var name string
	var n int
	if _, err := pgx.ForEachRow(rows, []any{&name, &n}, func() error { got[name] = n; return nil }); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(map[string]int{"young": 2, "kept-failed": 1100, "kept-late": 2, "kept-elsewhere": 2}, got); diff != "" {
		t.Errorf("(-want +left)\n%s", diff)
	}
}
