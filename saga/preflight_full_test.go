//go:build full

package saga_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/saga"
)

func TestWorkThatCannotSucceedIsRefusedBeforeTheFirstCall(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.exec(`update mesh.meta set max_payload = 65536`)
	type odd struct {
		For fmt.Stringer
		Raw json.RawMessage
	}
	reg := new(saga.Registry)
	saga.MustRegister(reg, s.act)
	saga.MustRegister(reg, idle[*order, odd, int]("odd"))
	event := func(change func(*mesh.Event)) mesh.Event {
		e := meshtest.Event("orders")
		change(&e)
		return e
	}
	large := event(func(e *mesh.Event) { e.Payload = []byte(`"` + strings.Repeat("x", 70_000) + `"`) })
	named := event(func(e *mesh.Event) { e.ID = uuid.NewString() })
	keyed := func(consumer string) mesh.Event {
		return event(func(e *mesh.Event) {
			e.Consumer = consumer
			e.IdempotencyKey = "k"
		})
	}
	type work = saga.Work[*order]
	var x *saga.Executor
	for _, durable := range []bool{false, true} {
		x = s.executor(func(c *saga.Config) {
			c.InMemory = !durable
			c.Actions = nil
			c.Registry = reg
		})
		for says, spoil := range map[string]func(*work){
			"eventType":           func(w *work) { w.Aggregate.Raise(event(func(e *mesh.Event) { e.Type = "a b" })) },
			"max_payload 65536":   func(w *work) { w.Aggregate.Raise(large) },
			"leave it empty":      func(w *work) { w.Aggregate.Raise(named, named) },
			"idempotencyKey":      func(w *work) { w.Aggregate.Raise(keyed("a"), keyed("b")) },
			"cannot be read back": func(w *work) { w.Aggregate.Require(odd{For: time.Second}) },
			"not valid UTF-8":     func(w *work) { w.Aggregate.Require(odd{Raw: []byte("\"\xff\"")}) },
			"more than 100":       func(w *work) { w.Aggregate.Modes = slices.Repeat([]string{ok}, 100) },
			"Work.Name":           func(w *work) { w.Name = "a\x00" },
			"Work.ID":             func(w *work) { w.ID = strings.Repeat("x", 257) },
			"Aggregate is nil":    func(w *work) { w.Aggregate = nil },
		} {
			w := s.order("").command()
			w.Aggregate.Require(thing{ok})
			spoil(&w)
			expectError(t, "Execute", saga.Execute(t.Context(), x, w), says)
			s.expectCalls(says, 0, 0)
		}
		u, o := x.Unit(), s.order("", ok)
		saga.Add(u, o.command())
		saga.Add(u, o.command())
		expectError(t, "Commit", u.Commit(t.Context()), "added to the unit twice")
		s.expectCalls("an aggregate twice", 0, 0)
	}
	if n := query[int](s.world, `select count(*) from mesh.saga`); n != 0 {
		t.Errorf("%d sagas were logged, want none", n)
	}

	s.exec(`update mesh.meta set max_payload = 1048576`)
	o := s.order("", slices.Repeat([]string{ok}, 100)...)
	o.Raise(large)
	if err := saga.Execute(t.Context(), x, o.command()); err != nil {
		t.Errorf("100 requirements, and an event within the raised limit: %v", err)
	}
	s.expectCalls("at the limits", 100, 0)

	s.act.Apply = func(o *order, _ answer) error { o.Raise(mesh.Event{}); return nil }
	expectError(t, "an event of Apply", saga.Execute(t.Context(), s.executor(), s.order("", ok, ok).command()), "event 2 of 2")
	s.expectCalls("an event of Apply", 1, 1)
}

func TestLogInAnotherDatabaseIsRefusedBeforeTheFirstCall(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	other := pgtest.Pool(t, serviceDatabase)
	transactionsOn := func(pool *pgxpool.Pool) *saga.Executor {
		return s.executor(func(c *saga.Config) {
			c.Transactor = transactor(func(ctx context.Context, fn func(pgx.Tx) error) error { return pgx.BeginFunc(ctx, pool, fn) })
		})
	}
	x := transactionsOn(other)
	expectError(t, "Check", x.Check(t.Context()), "different databases")
	expectError(t, "Execute", saga.Execute(t.Context(), x, s.order("", ok).command()), "different databases")
	s.expectCalls("another database", 0, 0)
	x = transactionsOn(s.connect(s.url))
	if err := saga.Execute(t.Context(), x, s.order("", ok).command()); err != nil {
		t.Errorf("a second pool on the same database: %v", err)
	}
}
