//go:build full

package saga_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"reflect"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
)

func TestRepeatKeepsNothingOfTheStartingResult(t *testing.T) {
	t.Parallel()
	type fee struct {
		Cents int `json:",omitempty"`
	}
	type bill struct {
		fee
		Due           int       `json:",omitempty"`
		By            time.Time `json:",omitzero"`
		Extras        map[string]bool
		Lines         []fee
		Waived        *fee `json:",omitempty"`
		Shared, Typed any
		Linked        *fee
		Ignored       int `json:"-"`
		hidden        int
	}
	x := newShop(t).executor()
	execute := func() (b bill) {
		linked := &fee{1}
		b = bill{fee{1}, 30, time.Now(), map[string]bool{"dog": true, "sauna": true}, []fee{{1}}, &fee{1}, "text", &fee{1}, linked, 1, 1}
		err := saga.Execute(t.Context(), x, saga.Work[*order]{ID: "a", Request: "ada", Aggregate: new(order), Result: &b, Save: func(context.Context, pgx.Tx, *order) error {
			*linked = fee{}
			b = bill{Extras: map[string]bool{"dog": true}, Lines: []fee{{}}, Typed: &fee{}, Linked: linked, Ignored: 1, hidden: 1}
			return nil
		}})
		if err != nil || b.Linked != linked {
			t.Fatalf("got %v and %+v, want a result behind the caller's pointer", err, b)
		}
		return b
	}
	if first, repeat := execute(), execute(); !reflect.DeepEqual(first, repeat) {
		t.Errorf("the repeat got %+v, want %+v", repeat, first)
	}
}

func TestRetentionWithoutAUnitIsRefused(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, participantDatabase)
	for d, refused := range map[time.Duration]bool{
		28: true, 86400: true, 30 * 86400: true,
		0: false, time.Nanosecond: false, 2 * time.Microsecond: false, 9 * time.Millisecond: false, time.Hour: false,
	} {
		_, purge := saga.Participant{DB: pool}.Purge(t.Context(), d)
		_, sagas := saga.New(saga.Config{Pool: pool, Relay: saga.RelayConfig{Retention: d}})
		_, barriers := saga.NewRelay(saga.RelayConfig{Pool: pool, BarrierRetention: d})
		for field, err := range map[string]error{"retention": purge, "Retention": sagas, "BarrierRetention": barriers} {
			if e, is := errors.AsType[*mesh.FieldError](err); (err != nil) != refused || refused && (!is || e.Field != field) {
				t.Errorf("%s of %d: got %v, want a refusal: %t", field, d, err, refused)
			}
		}
	}
}

func TestLostAnswerInNotAppliedIsUndone(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	post := func(err error) error { return &url.Error{Op: "Post", URL: "/charge", Err: err} }
	dial := post(&net.OpError{Op: "dial", Err: context.DeadlineExceeded})
	for cause, undone := range map[error]int64{
		context.DeadlineExceeded:                   1,
		fmt.Errorf("charge: %w", context.Canceled): 1,
		post(io.EOF):        1,
		nats.ErrTimeout:     1,
		io.ErrUnexpectedEOF: 1,
		post(&net.OpError{Op: "read", Err: syscall.ECONNRESET}): 1,
		errors.Join(dial, context.DeadlineExceeded):             1,
		dial:    0,
		errAway: 0,
	} {
		s.act.Forward = func(context.Context, saga.Key, *order, thing) (answer, error) {
			return answer{}, saga.NotApplied(cause)
		}
		err := saga.Execute(t.Context(), s.executor(), s.order("", ok).command())
		if !errors.Is(err, cause) || saga.IsNotApplied(err) != (undone == 0) {
			t.Errorf("%v: got %v, want a refusal only if nothing is undone", cause, err)
		}
		s.expectCalls(cause.Error(), 0, undone)
	}

	s.act.Forward = func(context.Context, saga.Key, *order, thing) (answer, error) { return answer{}, errAway }
	s.act.Lookup = func(context.Context, saga.Key, thing) (answer, error) {
		return answer{}, saga.NotApplied(context.DeadlineExceeded)
	}
	expectError(t, "a Lookup that times out", saga.Execute(t.Context(), s.executor(), s.order("", ok).command()), "not undone")
}

func TestParticipantThatEndsItsTransactionFails(t *testing.T) {
	t.Parallel()
	p, ctx := saga.Participant{DB: pgtest.Pool(t, participantDatabase)}, t.Context()
	for name, end := range map[string]func(pgx.Tx) error{
		"statement": func(tx pgx.Tx) error { _, err := tx.Exec(ctx, "rollback"); return err },
		"method":    func(tx pgx.Tx) error { return tx.Rollback(ctx) },
	} {
		key := saga.Key{Saga: uuid.NewString(), Seq: 1}.String()
		for _, call := range []func(context.Context, string, func(pgx.Tx) error) error{p.Forward, p.Compensate} {
			expectError(t, name, call(ctx, key, end), "ended the transaction")
			ran := false
			if err := call(ctx, key, func(pgx.Tx) error { ran = true; return nil }); err != nil || !ran {
				t.Errorf("%s: the retry got %v and ran: %t", name, err, ran)
			}
		}
	}
}

func TestCreateBarrierIsSafeAtEveryStart(t *testing.T) {
	t.Parallel()
	pool, ctx := pgtest.Pool(t, nil), t.Context()
	for _, schema := range []outbox.Schema{"a", "b", "c", "d", "e", "user", ""} {
		var replicas errgroup.Group
		for range 4 {
			replicas.Go(func() error { return saga.CreateBarrier(ctx, pool, schema) })
		}
		if err := replicas.Wait(); err != nil {
			t.Errorf("replicas on the schema %q: %v", schema, err)
		}
	}

	tx := must(pool.Begin(ctx))
	defer tx.Rollback(ctx)
	role := pgx.Identifier{rand.Text()}.Sanitize()
	must(tx.Exec(ctx, fmt.Sprintf(`create role %[1]s; grant usage on schema a to %[1]s;
		create schema own authorization %[1]s; set local role %[1]s`, role)))
	for _, schema := range []outbox.Schema{"a", "own"} {
		if err := saga.CreateBarrier(ctx, tx, schema); err != nil {
			t.Fatalf("a role that may create no schema, on %s: %v", schema, err)
		}
	}
	must(tx.Exec(ctx, `reset role`))
	if _, err := saga.BarrierIn(ctx, tx, "", saga.Key{Saga: uuid.NewString(), Seq: 1}.String(), saga.Forward); err != nil {
		t.Errorf("the default schema: %v", err)
	}
}
