package sagatest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/travel"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga/flow"
)

// Flows runs and inspects the flows of one definition. Each call that changes a flow also settles.
type Flows[S any] struct {
	tb  testing.TB
	env *outboxtest.Env
	def flow.Definition[S]
}

// RunFlows runs the runner's subscription in env. Its client must use the database and the schema of env. Give real
// participants to [outboxtest.Env.Handle], and answer for the others with [Reply], [Refuse] and [ReplyToUndo].
// A stalled flow is dead after its MaxAttempts, by default [flow.DefaultMaxAttempts], instead of trying for 23 h.
func RunFlows[S, Tx any](tb testing.TB, env *outboxtest.Env, runner flow.Runner[S, Tx]) *Flows[S] {
	tb.Helper()
	if schema := runner.Outbox.Schema(); schema != env.Schema {
		tb.Fatalf("sagatest: definition %s has the schema %s, and the Env %s: set outboxtest.Config.Schema", runner.Definition.Name, schema, env.Schema)
	}
	runner.Definition.MaxAttempts = cmp.Or(runner.Definition.MaxAttempts, flow.DefaultMaxAttempts)
	env.Handle(runner.Subscription())
	return &Flows[S]{tb: tb, env: env, def: runner.Definition}
}

// Start starts a flow in a transaction of its own, with the Headers of the Env. If the code under test starts the flow,
// call [Flows.Settle] instead.
func (f *Flows[S]) Start(id string, data S) {
	f.tb.Helper()
	ctx := travel.Only(f.tb.Context(), f.env.Headers)
	box := f.env.Outbox.WithContextHeaders(slices.Collect(maps.Keys(f.env.Headers))...)
	f.commit(func(tx pgx.Tx) error { return flow.New(box, f.def).Start(ctx, tx, id, data) })
}

const (
	stalledFlows = `from {{schema}}.flow where definition = $1 and problem is not null and state in ('running', 'undoing')`
	skipPauses   = `with skipped as (update {{schema}}.scheduled set not_before = now() where id in (select timer_id ` + stalledFlows + `))
		select count(*) ` + stalledFlows + ` and problem <> '` + flowstate.NewerData + `'`
)

// Settle settles the events, until each flow waits for an answer or newer code, has finished or is dead. A flow whose code
// fails is tried again without a pause. To let deadlines pass, call [outboxtest.Env.Advance] first.
func (f *Flows[S]) Settle() {
	f.tb.Helper()
	// One clear round is not enough: a pause may end by itself just before the count.
	for began, stalled, clear := time.Now(), 0, 0; clear < 2; {
		if stalled > 0 && time.Since(began) > f.env.Timeout {
			f.tb.Fatalf("sagatest: after %s, %d flows still fail: lower the definition's MaxAttempts", f.env.Timeout, stalled)
		}
		f.env.Settle()
		f.check(f.env.Pool.QueryRow(f.tb.Context(), f.env.Schema.SQL(skipPauses), f.def.Name).Scan(&stalled))
		clear++
		if stalled > 0 {
			clear = 0
		}
	}
}

// Require fails the test unless the flow is in this state, and returns it.
func (f *Flows[S]) Require(id string, state flow.State) flow.Flow[S] {
	f.tb.Helper()
	if row := f.find(id); flow.State(row.State) != state {
		f.tb.Fatalf("sagatest: want the flow to be %s, but %s", state, describeFlow(row))
	}
	found, err := flow.New(f.env.Outbox, f.def).Get(f.tb.Context(), id)
	f.check(err)
	return found
}

// RequireWaiting fails the test unless the flow is running and waits at the named step, and returns it.
func (f *Flows[S]) RequireWaiting(id, step string) flow.Flow[S] {
	f.tb.Helper()
	if row := f.find(id); row.State != flowstate.Running || row.Step() != step {
		f.tb.Fatalf("sagatest: want the flow to wait at %s, but %s", step, describeFlow(row))
	}
	return f.Require(id, flow.Running)
}

// RequireFlagged fails the test unless the flow has finished and is flagged for an operator, and returns why.
func (f *Flows[S]) RequireFlagged(id string) (why string) {
	f.tb.Helper()
	row := f.find(id)
	if !row.Flagged() {
		f.tb.Fatalf("sagatest: want the flow to be flagged, but %s", describeFlow(row))
	}
	return row.Error
}

// Cancel cancels the flow in a transaction of its own, and returns the error of [flow.Runner.Cancel].
func (f *Flows[S]) Cancel(id, reason string) (err error) {
	f.tb.Helper()
	f.commit(func(tx pgx.Tx) error {
		err = flow.New(f.env.Outbox, f.def).Cancel(f.tb.Context(), tx, id, reason)
		if errors.Is(err, flow.ErrTooLate) || errors.Is(err, flow.ErrNotFound) {
			return nil
		}
		return err
	})
	return err
}

// Retry repeats the flow's request, its undo or the code that failed, as an operator would.
func (f *Flows[S]) Retry(id string) {
	f.tb.Helper()
	f.act(id, flowstate.ActionRetry)
}

// Undo undoes the flow, as an operator would.
func (f *Flows[S]) Undo(id string) {
	f.tb.Helper()
	f.act(id, flowstate.ActionUndo)
}

// Reply answers in place of a participant, and returns the request's payload. It fails the test unless the flow waits
// for this request.
func Reply[S, Q, R any](f *Flows[S], id string, request flow.Request[Q, R], reply R) (payload Q) {
	f.tb.Helper()
	c := f.caller(id, flowstate.Address{Consumer: request.Consumer, Type: request.Type}, &payload)
	f.commit(func(tx pgx.Tx) error { return flow.Answer(f.tb.Context(), f.env.Outbox, tx, c, &reply) })
	return payload
}

// Refuse is [Reply] with a no.
func Refuse[S, Q, R any](f *Flows[S], id string, request flow.Request[Q, R], reason string) (payload Q) {
	f.tb.Helper()
	c := f.caller(id, flowstate.Address{Consumer: request.Consumer, Type: request.Type}, &payload)
	f.commit(func(tx pgx.Tx) error { return flow.Answer(f.tb.Context(), f.env.Outbox, tx, c, flow.Refused(reason)) })
	return payload
}

// ReplyToUndo is [Reply] for an undo.
func ReplyToUndo[S, Q any](f *Flows[S], id string, undo flow.Undo[Q]) (payload Q) {
	f.tb.Helper()
	c := f.caller(id, flowstate.Address{Consumer: undo.Consumer, Type: undo.Type}, &payload)
	f.commit(func(tx pgx.Tx) error { return flow.Answer(f.tb.Context(), f.env.Outbox, tx, c, flow.None{}) })
	return payload
}

// caller returns the step that waits for an answer from to, and decodes its request into payload.
func (f *Flows[S]) caller(id string, to flowstate.Address, payload any) flow.Caller {
	f.tb.Helper()
	row := f.find(id)
	var s flowstate.Step
	if i := row.Current(); i >= 0 {
		s = row.Steps[i]
	}
	undo := row.State == flowstate.Undoing && s.Status == flowstate.StepUndoing && s.Undo.To == to
	if !undo && (row.State != flowstate.Running || s.Status != flowstate.StepWaiting || s.To != to) {
		f.tb.Fatalf("sagatest: want the flow to wait for %s of %s, but %s", to.Type, to.Consumer, describeFlow(row))
	}
	f.check(json.Unmarshal(s.Request, payload))
	return flow.Caller{Key: s.Key, Undo: undo, Consumer: flowstate.Consumer(f.def.Name), AggregateType: row.AggregateType, AggregateID: id,
		TraceID: row.TraceID}
}

func (f *Flows[S]) act(id, action string) {
	f.tb.Helper()
	store := flowstore.Store{DB: f.env.Pool, Schema: f.env.Schema}
	_, err := store.Act(f.tb.Context(), f.find(id).ID, flowstore.Action{Name: action, Actor: "test"})
	f.check(err)
	f.Settle()
}

func (f *Flows[S]) commit(do func(pgx.Tx) error) {
	f.tb.Helper()
	f.check(f.env.Outbox.InTx(f.tb.Context(), func(_ context.Context, tx pgx.Tx) error { return do(tx) }))
	f.Settle()
}

func (f *Flows[S]) find(id string) flowstore.Row {
	f.tb.Helper()
	row, err := flowstore.Find(f.tb.Context(), anydriver.PgxQuerier{DB: f.env.Pool}, f.env.Schema, f.def.Name, id)
	if errors.Is(err, flowstore.ErrNotFound) {
		f.tb.Fatalf("sagatest: %s has no flow %q: it never started, or Advance has passed its Retention", f.def.Name, id)
	}
	f.check(err)
	return row
}

func describeFlow(row flowstore.Row) string {
	text := fmt.Sprintf("%s %s is %s", row.Definition, row.AggregateID, row.State)
	if step := row.Step(); step != "" {
		text += " at " + step
	}
	for _, e := range row.History {
		text += "\n  " + strings.TrimSuffix(strings.TrimSpace(e.Kind+" "+e.Step)+": "+e.Text, ": ")
	}
	return text
}

func (f *Flows[S]) check(err error) {
	f.tb.Helper()
	if err != nil {
		f.tb.Fatalf("sagatest: %v", err)
	}
}
