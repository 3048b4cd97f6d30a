//go:build full

package flow_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/pgrights"
	"jetmesh/outbox"
	"jetmesh/saga"
)

func TestBarrierFunctionInEachOrder(t *testing.T) {
	w := databaseOnly(t)
	for ops, want := range map[string]string{
		"forward forward compensate compensate forward": "[true false true false false]",
		"compensate forward compensate":                 "[false false false]",
	} {
		key := saga.Key{Saga: uuid.NewString(), Seq: 1}.String()
		var got []bool
		for op := range strings.FieldsSeq(ops) {
			got = append(got, query[bool](w, `select mesh.flow_barrier($1, $2)`, key, op))
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s: got %v, want %s", ops, got, want)
		}
	}
	if _, err := w.Pool.Exec(t.Context(), `select mesh.flow_barrier('order-1/1', 'forward')`); err == nil || !strings.Contains(err.Error(), "flow-key") {
		t.Errorf("a malformed key: got %v, want an error that names the header", err)
	}
	w.exec(`update mesh.barrier set created_at = now() - interval '29 days'`)
	if n, err := (saga.Participant{DB: w.Pool}).Purge(t.Context(), 0); n != 6 || err != nil {
		t.Errorf("purged %d rows, %v, want 6", n, err)
	}
}

func TestBarrierPurgesItsExpiredKeys(t *testing.T) {
	w := databaseOnly(t)
	pass := func(flow, op, expires string) {
		w.exec(`select mesh.flow_barrier('00000000-0000-7000-8000-00000000' || $1 || '/1', $2, now() + nullif($3, '')::interval)`, flow, op, expires)
	}
	pass("0001", "compensate", "-2 days")
	pass("0002", "compensate", "-1 hour")
	pass("0003", "forward", "")
	pass("0100", "forward", "28 days")
	if got := query[string](w, `select string_agg(substr(key, 33, 4), ' ' order by key) from mesh.barrier`); got != "0002 0002 0003 0100" {
		t.Errorf("the barrier keeps the rows of %s, want all but those of 0001", got)
	}
}

func TestPurgeOfSagasKeepsAKeyUntilItExpires(t *testing.T) {
	w, key := databaseOnly(t), saga.Key{Saga: uuid.NewString(), Seq: 1}.String()
	w.exec(`select mesh.flow_barrier($1, 'forward', now() + interval '90 days')`, key)
	w.exec(`update mesh.barrier set created_at = created_at - interval '60 days', expires_at = expires_at - interval '60 days'`)
	_, err := saga.Participant{DB: w.Pool}.Purge(t.Context(), 0)
	w.check(err)
	if !query[bool](w, `select mesh.flow_barrier($1, 'compensate', now() + interval '30 days')`, key) {
		t.Error("the barrier has forgotten the request, so its undo succeeds without effect")
	}
}

func TestMigrationKeepsTheBarrierAndUnfinishedFlows(t *testing.T) {
	w, key := databaseOnly(t), saga.Key{Saga: uuid.NewString(), Seq: 1}.String()
	conn, err := w.Pool.Acquire(t.Context())
	w.check(err)
	defer conn.Release()
	w.start(define(chargeStep), "A", "book")
	if err := outbox.DefaultSchema.MigrateDown(t.Context(), conn.Conn(), 23, false); err == nil || !strings.Contains(err.Error(), "unfinished flows") {
		t.Errorf("migrating down with a running flow: got %v, want a refusal", err)
	}
	w.check(outbox.DefaultSchema.MigrateDown(t.Context(), conn.Conn(), 23, true))
	participant, effects := saga.Participant{DB: w.Pool}, 0
	count := func(pgx.Tx) error { effects++; return nil }
	w.check(participant.Forward(t.Context(), key, count))
	w.check(outbox.Migrate(t.Context(), conn.Conn()))
	w.exec(`update mesh.barrier set created_at = now() - interval '1 year'`)
	w.exec(`select mesh.flow_barrier('00000000-0000-7000-8000-000000000100/1', 'forward')`) // purges expired keys
	w.check(errors.Join(participant.Forward(t.Context(), key, count), participant.Compensate(t.Context(), key, count)))
	if effects != 2 {
		t.Errorf("a saga's call, its duplicate and its undo had %d effects, want 2", effects)
	}
}

func TestDetachedCloneHasNoFlows(t *testing.T) {
	w := databaseOnly(t)
	w.start(define(chargeStep), "A", "book")
	w.exec(`insert into mesh.flow_kept (event_id, committed_by, aggregate_id, definition, kind) values (gen_random_uuid(), now(), 'B', 'order', 'flow.kept')`)
	if done, err := operator.DefaultSchema.Detach(t.Context(), w.Pool); err != nil || done.Sagas != 1 {
		t.Errorf("Detach: got %+v, %v, want one saga", done, err)
	}
	w.wantCount("mesh.flow", 0)
	w.wantCount("mesh.flow_kept", 0)
}

// as returns the world as a new role sees it, after the statements have run with the role in place of ROLE.
func (w *world) as(statements string) *world {
	role := "r" + strings.ReplaceAll(uuid.NewString(), "-", "")
	w.exec(strings.ReplaceAll(`create role ROLE login password 'x'; grant all on effect, effect_n_seq to ROLE;`+statements, "ROLE", role))
	w.t.Cleanup(func() {
		if _, err := w.Pool.Exec(context.Background(), `drop owned by `+role+`; drop role `+role); err != nil {
			w.t.Error(err)
		}
	})
	env := *w.Env
	env.Pool = pgtest.Reopen(w.t, w.Pool, func(c *pgx.ConnConfig) {
		c.User = role
		c.Password = "x"
	})
	return &world{&env, w.t, flowstore.Store{DB: env.Pool, Schema: outbox.DefaultSchema}}
}

func TestGrantsSufficeAsDocumentedAndAsMigrated(t *testing.T) {
	migration, err := os.ReadFile("../../internal/outbox/schema/migrations/0024_flow.up.sql")
	if err != nil {
		t.Fatal(err)
	}
	for name, then := range map[string]string{
		"documented": "",
		"migrated":   `revoke all on mesh.flow, mesh.flow_dropped from ROLE;` + strings.ReplaceAll(string(migration), "{{schema}}", "mesh"),
	} {
		t.Run(name, func(t *testing.T) {
			w, def := newWorld(t), define(chargeStep, shippedStep)
			grants := func(kind string) (all string) {
				for _, g := range pgrights.Grants(kind) {
					all += strings.Replace(g.SQL("mesh", "ROLE"), `"ROLE"`, "ROLE", 1)
				}
				return all + then
			}
			app, operator := w.as(grants(pgrights.Service)), w.as(grants(pgrights.Operator))
			w.Handle(append(app.participants(), app.runner(def).Subscription())...)
			app.start(def, "A", "book")
			w.deliver(answer("B", flowstate.TypeReplied, "", `{}`))
			operator.await("A", "running shipped")
			operator.act("A", flowstate.ActionUndo)
			w.await("A", "undone")
			w.fire("A")
			w.await("A", "")
		})
	}
}

func TestStartWithoutItsTableSaysToMigrate(t *testing.T) {
	w := databaseOnly(t)
	w.exec(`drop table mesh.flow`)
	err := w.inTx(func(tx pgx.Tx) error { return w.runner(define(chargeStep)).Start(t.Context(), tx, "A", order{}) })
	if err == nil || !strings.Contains(err.Error(), "jetmesh migrate up") {
		t.Errorf("got %v, want the advice to migrate", err)
	}
	if ok, err := w.store.Readable(t.Context()); ok || err == nil || !strings.Contains(err.Error(), "jetmesh migrate up") {
		t.Errorf("Readable: got %v, %v, want the advice to migrate", ok, err)
	}
}

func TestFlowsAreListedAndCounted(t *testing.T) {
	w, def := databaseOnly(t), define(chargeStep)
	other := def
	other.Name = "return"
	for _, id := range []string{"A", "B", "C"} {
		w.start(def, id, "\x00")
		w.start(other, id, "book")
	}
	w.act("B", flowstate.ActionErase)
	w.exec(`update mesh.flow set due_at = now() - interval '1 hour' where aggregate_id = 'C'`)
	for want, f := range map[string]flowstore.Filter{
		"rC oC rB oB rA oA": {},
		"rC rB rA":          {Definition: "return"},
		"oC oA":             {Definition: "order", States: []flowstate.State{flowstate.Running}},
		"rA oA":             {AggregateID: "A"},
		"oA":                {TraceID: w.row("A").TraceID},
		"oB":                {HasProblem: true},
		"rC oC":             {OverdueBy: time.Minute},
		"":                  {AggregateID: "\x00\xff"},
	} {
		var got []string
		for cursor, more := "", true; more; more = cursor != "" {
			page, next, err := w.store.List(t.Context(), f, 2, cursor)
			w.check(err)
			for _, r := range page {
				got = append(got, r.Definition[:1]+r.AggregateID)
			}
			cursor = next
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%+v: got %v, want %s", f, got, want)
		}
	}
	sum, err := w.store.Summary(t.Context())
	w.check(err)
	got := ""
	for _, c := range sum.Counts {
		if c.Flows > 0 {
			got += fmt.Sprint(c)
		}
	}
	if want := "{order dead 1}{order running 2}{return running 3}"; got != want {
		t.Errorf("got the counts %s, want %s", got, want)
	}
	var dead []string
	w.check(w.store.Deaths(t.Context(), w.row("B").Since, func(f *flowstate.Flow) error { dead = append(dead, f.AggregateID); return nil }))
	if fmt.Sprint(dead) != "[B]" {
		t.Errorf("got the deaths %v, want B", dead)
	}
	stale := flowstore.Action{Name: flowstate.ActionResolve, IfVersion: 1}
	if _, err := w.store.Act(t.Context(), w.row("B").ID, stale); !errors.Is(err, flowstore.ErrChanged) {
		t.Errorf("an action on an older version: got %v, want ErrChanged", err)
	}
}
