//go:build full

package handlers

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

type rawDelivery = mesh.Delivery[[]byte]

var (
	anyOrder  = mesh.RawRoute("orders", mesh.AnyType)
	errNoSuch = mesh.Permanent(errors.New("no such address"))
)

func record(ctx context.Context, tx pgx.Tx, id, what string) error {
	_, err := tx.Exec(ctx, `insert into effect values ($1, $2)`, id, what)
	return err
}

func markFailed(ctx context.Context, tx pgx.Tx, d rawDelivery, _ error) error {
	return record(ctx, tx, d.ID, "failed")
}

// shipsUnless is a handler that fails for good while broken is set.
func shipsUnless(env *meshtest.Env, broken *atomic.Bool) mesh.Subscription {
	return outbox.Handle(outbox.New(env.Pool), anyOrder, func(ctx context.Context, tx pgx.Tx, d rawDelivery) error {
		if broken == nil || broken.Load() {
			return errNoSuch
		}
		return record(ctx, tx, d.ID, "shipped")
	})
}

func awaitExhaustion(t *testing.T, env *meshtest.Env, id string, generation int) (row store.Row, log []operator.Attempt) {
	t.Helper()
	meshtest.Await(t, "the event to be exhausted", func() bool {
		row, log = env.Row(id)
		return row.Status == outbox.StatusFailed && row.NextRetryAt == nil && row.Generation == generation
	})
	return row, log
}

func requireFate(t *testing.T, env *meshtest.Env, id, want string) {
	t.Helper()
	if got := fixture.Scan[string](t, env, `select coalesce(string_agg(what, ' ' order by what), '') from effect where event = $1`, id); got != want {
		t.Errorf("effects %q, want %q", got, want)
	}
}

func codesOf(log []operator.Attempt) string {
	var codes []string
	for _, a := range log {
		codes = append(codes, a.ErrorCode)
	}
	return strings.Join(codes, " ")
}

func TestOnExhaustedCoversEveryFailure(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := fixture.WithEffects(t)
	env.Relay(outbox.RelayConfig{})
	route := mesh.Route[string]{Consumer: "orders", Type: mesh.AnyType}
	sub := outbox.Handle(outbox.New(env.Pool), route, func(ctx context.Context, _ pgx.Tx, d mesh.Delivery[string]) error {
		switch d.Data {
		case "permanent":
			return errNoSuch
		case "panic":
			panic("oops")
		case "hang":
			<-ctx.Done()
		}
		return errors.New("it fails")
	})
	sub.MaxAttempts = 2
	sub.Timeout = 2 * time.Second
	m, _ := env.Handle(fixture.QuickRetries(outbox.OnExhausted(sub, func(ctx context.Context, tx pgx.Tx, d rawDelivery, cause error) error {
		return record(ctx, tx, d.ID, fmt.Sprint(cause.(interface{ ErrorCode() string }).ErrorCode(), " of ", string(d.Data)))
	})))
	for payload, code := range map[string]string{
		`"error"`: mesh.CodeError, `"permanent"`: mesh.CodeError, `"panic"`: mesh.CodePanic, `"hang"`: mesh.CodeTimeout, `7`: mesh.CodeUndecodable,
	} {
		e := meshtest.Event("orders")
		e.Payload = []byte(payload)
		id := env.Write(e)[0].Row.ID
		row, log := awaitExhaustion(t, env, id, 0)
		requireFate(t, env, id, code+" of "+payload)
		if row.ErrorCode != code || !strings.HasSuffix(codesOf(log), code+" on_exhausted_ran") || !fixture.DeadIDs(t, m)["orders."+id] {
			t.Errorf("%s: the row has %s, and the log %s", payload, row.ErrorCode, codesOf(log))
		}
	}
}

// Each process leaves the record of a start, as one that is killed does.
func TestOnExhaustedFollowsCrashesAndOutlivesItsOwn(t *testing.T) {
	crashFunction(t, 2, "handler_error crash_loop on_exhausted_failed on_exhausted_ran")
}

func TestOneKillDuringOnExhaustedIsNoFailure(t *testing.T) {
	crashFunction(t, 1, "handler_error crash_loop on_exhausted_ran")
}

func crashFunction(t *testing.T, kills int, wantLog string) {
	t.Parallel()
	env := fixture.WithEffects(t)
	env.Relay(outbox.RelayConfig{})
	m := env.NewMesh()
	leaveStarts := func(ctx context.Context, id string, starts int) error {
		l := engine.Of(m).Ledger
		rec, revision, err := l.Record(ctx, "orders", id)
		if err != nil {
			return err
		}
		rec.Starts = starts
		_, err = l.Store(ctx, rec, revision)
		return errors.Join(err, mesh.Postpone(0, invoke.ErrOutage)) // the message comes back without a result
	}
	var crashed atomic.Bool
	sub := outbox.Handle(outbox.New(env.Pool), anyOrder, func(ctx context.Context, _ pgx.Tx, d rawDelivery) error {
		if d.Attempt == 1 {
			return errors.New("it fails")
		}
		return leaveStarts(ctx, d.ID, 5)
	})
	env.Handle(fixture.QuickRetries(outbox.OnExhausted(sub, func(ctx context.Context, tx pgx.Tx, d rawDelivery, cause error) error {
		if !crashed.Swap(true) {
			return leaveStarts(ctx, d.ID, kills)
		}
		return markFailed(ctx, tx, d, cause)
	})))
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	row, log := awaitExhaustion(t, env, id, 0)
	requireFate(t, env, id, "failed")
	if row.ErrorCode != mesh.CodeCrashLoop || codesOf(log) != wantLog {
		t.Errorf("the row has %s, and the log %s", row.ErrorCode, codesOf(log))
	}
}

// A later generation without a record is what a repair sends after NATS has lost its data.
func TestOnlyAReplayRunsTheHandlerAfterOnExhausted(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"pgx", "repeatable read", "batch", "pq"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			env := fixture.WithEffects(t)
			env.Relay(outbox.RelayConfig{})
			var broken atomic.Bool
			broken.Store(true)
			sub := outbox.OnExhausted(shipsUnless(env, &broken), markFailed)
			switch kind {
			case "repeatable read":
				pgtest.Alter(t, env.Pool, "default_transaction_isolation = 'repeatable read'")
			case "batch":
				sub = outbox.OnExhausted(outbox.HandleBatch(outbox.New(env.Pool), anyOrder, func(ctx context.Context, tx pgx.Tx, b mesh.Batch[[]byte]) error {
					if broken.Load() {
						return errNoSuch
					}
					return record(ctx, tx, b[0].ID, "shipped")
				}), markFailed)
			case "pq":
				driver := &fixture.SQLDriver{Name: kind}
				add := func(ctx context.Context, tx *sql.Tx, id, what string) error {
					_, err := tx.ExecContext(ctx, `insert into effect values ($1, $2)`, id, what)
					return err
				}
				sub = outbox.OnExhausted(outbox.Handle(outbox.NewSQL(driver.On(t, env)), anyOrder, func(ctx context.Context, tx *sql.Tx, d rawDelivery) error {
					if broken.Load() {
						return errNoSuch
					}
					return add(ctx, tx, d.ID, "shipped")
				}), func(ctx context.Context, tx *sql.Tx, d rawDelivery, _ error) error {
					driver.LoseCommit(ctx, tx)
					return add(ctx, tx, d.ID, "failed")
				})
			}
			m, _ := env.Handle(fixture.QuickRetries(sub))
			id := env.Write(fixture.Keyed("order-1"))[0].Row.ID
			awaitExhaustion(t, env, id, 0)
			replay := func() {
				_, err := fixture.Operator(env, m).Replay(t.Context(), id, operator.Action{By: "ada"})
				fixture.RequireNoError(t, err)
			}
			replay()
			row, _ := awaitExhaustion(t, env, id, 1)
			requireFate(t, env, id, "failed failed")

			broken.Store(false)
			ledger := engine.Of(m).Ledger
			_, revision, err := ledger.Record(t.Context(), "orders", id)
			fixture.RequireNoError(t, errors.Join(err, ledger.ForgetRecord(t.Context(), "orders", id, revision)))
			row.Event.Generation = 2
			fixture.DeliverAgain(t, env, m, row.Event)
			row, _ = awaitExhaustion(t, env, id, 2)
			if row.ErrorCode != "exhausted_before" {
				t.Errorf("the row has %s: %s", row.ErrorCode, row.ErrorMessage)
			}
			requireFate(t, env, id, "failed failed")

			replay()
			env.AwaitStatus(id, outbox.StatusDispatched)
			requireFate(t, env, id, "failed failed shipped")
			if n := fixture.InboxNotes(t, env); n != 1 {
				t.Errorf("the inbox has %d rows", n)
			}
		})
	}
}

// The second event has the first one's key, as if another outbox had sent it. Its snapshot is older than the fence.
func TestHandlerThatWaitsForOnExhaustedDoesNotRun(t *testing.T) {
	t.Parallel()
	for _, isolation := range []string{"read committed", "repeatable read"} {
		t.Run(isolation, func(t *testing.T) {
			t.Parallel()
			env := fixture.WithEffects(t)
			pgtest.Alter(t, env.Pool, "default_transaction_isolation = '"+isolation+"'")
			env.Relay(outbox.RelayConfig{})
			var broken atomic.Bool
			broken.Store(true)
			began, commit := make(chan bool, 2), make(chan struct{})
			m, _ := env.Handle(outbox.OnExhausted(shipsUnless(env, &broken), func(ctx context.Context, tx pgx.Tx, d rawDelivery, cause error) error {
				began <- true
				<-commit
				return markFailed(ctx, tx, d, cause)
			}))
			id := env.Write(fixture.Keyed("order-1"))[0].Row.ID
			fixture.Take(t, began)
			broken.Store(false)
			twin, _ := env.Row(id)
			twin.ID = uuid.NewString()
			fixture.DeliverAgain(t, env, m, twin.Event)
			fixture.AwaitBlocked(t, env, "inbox")
			close(commit)
			meshtest.Await(t, "the twin's dead letter", func() bool { return fixture.DeadIDs(t, m)["orders."+twin.ID] })
			requireFate(t, env, id, "failed")
			requireFate(t, env, twin.ID, "")
		})
	}
}

// lateTx commits although its handler's time is over, like a COMMIT that is slow to arrive.
type lateTx struct {
	pgx.Tx
	late func()
}

func (tx lateTx) Commit(ctx context.Context) error {
	var shipped bool
	ctx = context.WithoutCancel(ctx)
	if tx.QueryRow(ctx, `select exists (select from effect)`).Scan(&shipped) == nil && shipped {
		tx.late()
	}
	return tx.Tx.Commit(ctx)
}

type latePool struct {
	outbox.Beginner
	late func()
}

func (p latePool) Begin(ctx context.Context) (pgx.Tx, error) {
	tx, err := p.Beginner.Begin(ctx)
	return lateTx{tx, p.late}, err
}

func TestOnExhaustedDoesNotRunIfAnAbandonedHandlerCommits(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	env.Relay(outbox.RelayConfig{})
	commit := make(chan struct{})
	sub := outbox.Handle(outbox.New(latePool{env.Pool, func() { <-commit }}), anyOrder, func(ctx context.Context, tx pgx.Tx, d rawDelivery) error {
		if _, err := tx.Exec(ctx, `set local idle_in_transaction_session_timeout = 0`); err != nil { // for a slow machine
			return err
		}
		return record(ctx, tx, d.ID, "shipped")
	})
	sub.MaxAttempts = 1
	sub.Timeout = 2 * time.Second
	env.Handle(fixture.QuickRetries(outbox.OnExhausted(sub, markFailed)))
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	meshtest.Await(t, "the wait for the note to count as a failure", func() bool {
		row, _ := env.Row(id)
		return row.ErrorCode == "on_exhausted_failed"
	})
	close(commit)
	env.AwaitStatus(id, outbox.StatusDispatched)
	requireFate(t, env, id, "shipped")
}

func TestOnExhaustedRunsBeforeTheNextEventOfItsAggregate(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		result error
		want   string
	}{
		{"held", nil, "1 function function"},
		{"dealt with", mesh.Handled("refunded"), "1 function function 2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			env.Relay(outbox.RelayConfig{})
			var mu sync.Mutex
			var calls []string
			called := func(name string) (before bool) {
				mu.Lock()
				defer mu.Unlock()
				before = slices.Contains(calls, name)
				calls = append(calls, name)
				return before
			}
			sub := mesh.Handle(anyOrder, func(_ context.Context, d rawDelivery) error {
				called(string(d.Data))
				if string(d.Data) == "1" {
					return errNoSuch
				}
				return nil
			})
			env.Handle(mesh.OnExhausted(sub, func(context.Context, rawDelivery, error) error {
				if !called("function") {
					return errors.New("not yet")
				}
				return c.result
			}))
			first := meshtest.Event("orders")
			first.Payload = []byte("1")
			second := meshtest.Event("orders")
			second.AggregateID = first.AggregateID
			second.Payload = []byte("2")
			written := env.Write(first, second)
			meshtest.Await(t, "the second event to be handled or held", func() bool {
				row, _ := env.Row(written[1].Row.ID)
				head, _ := env.Row(written[0].Row.ID)
				isExhausted := head.Status == outbox.StatusFailed && head.NextRetryAt == nil
				return row.Status == outbox.StatusDispatched || row.Held && isExhausted && !strings.HasSuffix(c.want, "2")
			})
			mu.Lock()
			defer mu.Unlock()
			if got := strings.Join(calls, " "); got != c.want {
				t.Errorf("calls %q, want %q", got, c.want)
			}
		})
	}
}

func TestFailingOnExhaustedIsRetriedForAnHourAndShowsBothErrors(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	env.Relay(outbox.RelayConfig{})
	sub := outbox.OnExhausted(shipsUnless(env, nil), func(ctx context.Context, tx pgx.Tx, d rawDelivery, cause error) error {
		return errors.Join(markFailed(ctx, tx, d, cause), mesh.Handled("not alone"), errors.New("the mail is down"))
	})
	sub.FairBy = "tenant"
	sub.RetryFor = mesh.Off
	m, _ := env.Handle(fixture.QuickRetries(sub))
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	hasBoth := func(row store.Row) bool {
		return row.ErrorCode == "on_exhausted_failed" && strings.Contains(row.ErrorMessage, "the mail is down") && strings.Contains(row.ErrorMessage, "no such address")
	}
	meshtest.Await(t, "retries with both errors", func() bool {
		row, _ := env.Row(id)
		return hasBoth(row) && row.RetryCount > 2 && row.NextRetryAt != nil
	})
	meshtest.Await(t, "the first failure to be an hour old", func() bool {
		l := engine.Of(m).Ledger
		rec, revision, err := l.Record(t.Context(), "orders", id)
		fixture.RequireNoError(t, err)
		rec.OnExhausted.Since = rec.OnExhausted.Since.Add(-time.Hour)
		_, err = l.Store(t.Context(), rec, revision)
		return err == nil
	})
	if row, _ := awaitExhaustion(t, env, id, 0); !hasBoth(row) {
		t.Errorf("the row has %s: %s", row.ErrorCode, row.ErrorMessage)
	}
	requireFate(t, env, id, "")
}

func TestProcessWithoutOnExhaustedWaitsEvenIfTheFunctionHasFailedForLong(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	env.Relay(outbox.RelayConfig{})
	m, stop := env.Handle(fixture.QuickRetries(outbox.OnExhausted(shipsUnless(env, nil), func(context.Context, pgx.Tx, rawDelivery, error) error {
		return errors.New("the mail is down")
	})))
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	awaitFailure := func(text string) (row store.Row) {
		meshtest.Await(t, text, func() bool {
			row, _ = env.Row(id)
			return strings.Contains(row.ErrorMessage, text)
		})
		return row
	}
	awaitFailure("the mail is down")
	stop()
	l := engine.Of(m).Ledger
	rec, revision, err := l.Record(t.Context(), "orders", id)
	fixture.RequireNoError(t, err)
	rec.OnExhausted.Since = rec.OnExhausted.Since.Add(-30 * time.Minute)
	_, err = l.Store(t.Context(), rec, revision)
	fixture.RequireNoError(t, err)

	env.Handle(fixture.QuickRetries(shipsUnless(env, nil)))
	if row := awaitFailure("has no OnExhausted"); row.NextRetryAt == nil {
		t.Error("the event is exhausted")
	}
}

func TestOnExhaustedMayDealWithTheEvent(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	env.Relay(outbox.RelayConfig{})
	m, _ := env.Handle(outbox.OnExhausted(shipsUnless(env, nil), func(ctx context.Context, tx pgx.Tx, d rawDelivery, cause error) error {
		if err := markFailed(ctx, tx, d, cause); err != nil {
			return err
		}
		return mesh.Handled("refunded")
	}))
	id := env.Write(meshtest.Event("orders"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusDispatched)
	requireFate(t, env, id, "failed")
	if _, log := env.Row(id); len(log) != 2 || !strings.HasSuffix(log[1].ErrorMessage, ": refunded") || len(fixture.DeadIDs(t, m)) > 0 {
		t.Errorf("the log has %+v, beside dead letters %v", log, fixture.DeadIDs(t, m))
	}
}

func TestOnExhaustedIgnoresAnOperatorsFailureAndAnEarlyCommit(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := fixture.WithEffects(t)
	env.Relay(outbox.RelayConfig{})
	sub := outbox.Handle(outbox.New(env.Pool), anyOrder, func(ctx context.Context, tx pgx.Tx, d rawDelivery) error {
		if d.IdempotencyKey == "early" {
			return errors.Join(record(ctx, tx, d.ID, "shipped"), tx.Commit(ctx), errNoSuch)
		}
		return mesh.Postpone(time.Hour, errors.New("not yet"))
	})
	sub.MaxAttempts = 1
	m, _ := env.Handle(outbox.OnExhausted(sub, markFailed))
	marked := env.Write(fixture.Keyed("marked"))[0].Row.ID
	env.AwaitStatus(marked, outbox.StatusFailed)
	_, err := fixture.Operator(env, m).Fail(t.Context(), marked, operator.Action{By: "ada"})
	fixture.RequireNoError(t, err)
	awaitExhaustion(t, env, marked, 1)
	early := env.Write(fixture.Keyed("early"))[0].Row.ID
	awaitExhaustion(t, env, early, 0)
	requireFate(t, env, marked, "")
	requireFate(t, env, early, "shipped")
}

func TestOnExhaustedIsRefusedWhereItCannotWork(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	plain := func(context.Context, rawDelivery, error) error { return nil }
	for want, sub := range map[string]mesh.Subscription{
		"use outbox.OnExhausted": mesh.OnExhausted(shipsUnless(env, nil), plain),
		"use mesh.OnExhausted":   outbox.OnExhausted(fixture.PlainHandler("orders"), markFailed),
		"takes a *sql.Tx":        outbox.OnExhausted[*sql.Tx](shipsUnless(env, nil), nil),
		"is nil":                 outbox.OnExhausted[pgx.Tx](shipsUnless(env, nil), nil),
		"is set twice":           mesh.OnExhausted(mesh.OnExhausted(fixture.PlainHandler("orders"), plain), plain),
		"needs a handler":        mesh.OnExhausted(mesh.Subscription{Name: "orders"}, plain),
	} {
		if err := engine.Check([]mesh.Subscription{sub}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
