//go:build full

package saga_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/saga"
)

// These statements leave what a standby has that lagged.
const (
	loseAll        = `delete from mesh.saga; delete from mesh.saga_step; delete from audit; delete from orders; delete from mesh.outbox`
	loseLaterSteps = `delete from mesh.saga_step where seq > 1; update mesh.saga_step set state = 'PENDING', result = null`
)

// hooked returns the setting of an executor that calls hook after each call and each undo, as in "forward 2" and "undo 1".
func (w *world) hooked(hook func(after string)) func(*saga.Config) {
	return func(c *saga.Config) {
		c.Registry = nil
		c.Actions = saga.Actions{saga.Action[*order, thing, answer]{
			Code: "get-thing",
			Forward: func(ctx context.Context, k saga.Key, _ *order, r thing) (a answer, err error) {
				defer hook("forward " + strings.TrimPrefix(k.String(), k.Saga+"/"))
				return a, ask(ctx, w.server.URL+"/forward", call{k.String(), r.Mode}, &a)
			},
			Compensate: func(ctx context.Context, k saga.Key, r thing, _ *answer) error {
				defer hook("undo " + strings.TrimPrefix(k.String(), k.Saga+"/"))
				return ask(ctx, w.server.URL+"/compensate", call{k.String(), r.Mode}, new(answer))
			},
		}}
	}
}

// once returns a hook that runs fn the first time that it is called with at.
func once(at string, fn func()) func(string) {
	return func(after string) {
		if after == at {
			at = ""
			fn()
		}
	}
}

func (w *world) liveEffects() (n int) {
	w.t.Helper()
	if err := w.part.pool.QueryRow(w.t.Context(), `select count(*) from effect where alive`).Scan(&n); err != nil {
		w.t.Fatal(err)
	}
	return n
}

func TestLiveSagaThatTheDatabaseLosesIsUndone(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for _, c := range []struct{ loss, after, fail string }{
		{loseAll, "forward 1", ""}, // the next step notices
		{loseAll, "forward 3", ""}, // the transaction notices
		{loseAll, "forward 3", "rule"},
		{loseAll, "undo 3", "rule"},
		{loseLaterSteps, "forward 2", "save"}, // the next step leaves a gap
		{loseLaterSteps, "forward 3", "save"},
		{loseLaterSteps, "undo 3", "save"},
	} {
		w.exec(loseAll)
		w.part.journal = nil
		o := w.order(c.fail, ok, ok, ok)
		_, err := execute(t.Context(), w.executor(w.hooked(once(c.after, func() { w.exec(c.loss) }))), o)
		if told(err) != toldOriginal || errors.Is(err, saga.ErrFenced) || c.fail != "" && !errors.Is(err, orig[c.fail]) {
			t.Errorf("%v: Execute = %v, want the cause alone", c, err)
		}
		if s := w.check(o, told(err)); s.outcome != saga.OutcomeCompensated || w.liveEffects() > 0 {
			t.Errorf("%v: the saga is %q, and %d effects remain", c, s.outcome, w.liveEffects())
		}
		if _, err := w.part.pool.Exec(t.Context(), `delete from effect`); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSagaThatLosesOnlyStepsStillCommits(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	o := w.order("", ok, ok, ok)
	_, err := execute(t.Context(), w.executor(w.hooked(once("forward 2", func() { w.exec(loseLaterSteps) }))), o)
	if s := w.check(o, told(err)); !s.committed {
		t.Errorf("Execute = %v, want a commit", err)
	}
}

// The standby also lacks the renewals of the lease, so a relay undoes the steps that it knows.
func TestLostStepsReopenASagaThatARelayHasClosed(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	r := w.relay()
	o := w.order("", ok, ok)
	work := o.command()
	work.Rules = func(context.Context, *order) error {
		w.exec(loseLaterSteps)
		w.toTheEnd(r)
		return nil
	}
	err := saga.Execute(t.Context(), w.executor(), work)
	if left, is := errors.AsType[*saga.CompensationError](err); !is || !left.Relay {
		t.Errorf("Execute = %v, want an error that leaves the rest to the relay", err)
	}
	w.toTheEnd(r)
	if n := w.liveEffects(); n > 0 {
		t.Errorf("%d effects remain", n)
	}
}

func TestLostSagaKeepsItsIDUnlessARepeatHasTakenIt(t *testing.T) {
	t.Parallel()
	for _, repeatFirst := range []bool{false, true} {
		w := newWorld(t)
		request := func(x *saga.Executor) error {
			work := (&order{ID: "o", Modes: []string{ok}}).command()
			work.ID, work.Request = "r", "ada"
			return saga.Execute(t.Context(), x, work)
		}
		err := request(w.executor(w.hooked(once("forward 1", func() {
			w.exec(loseAll)
			if repeatFirst {
				_ = request(w.executor())
			}
		}))))
		if told(err) != toldOriginal {
			t.Errorf("the lost request: %v, want the cause alone", err)
		}
		err = request(w.executor())
		if n := w.liveEffects(); repeatFirst && (err != nil || n != 1) || !repeatFirst && (!errors.As(err, new(*saga.RepeatedError)) || n != 0) {
			t.Errorf("repeat first is %v: a later repeat gets %v, and %d effects remain", repeatFirst, err, n)
		}
	}
}

// vanishing commits, runs then, and reports a lost answer.
type vanishing struct {
	pool *pgxpool.Pool
	then func()
}

func (v vanishing) InTx(ctx context.Context, fn func(pgx.Tx) error) error {
	saved := false
	err := pgx.BeginFunc(ctx, v.pool, func(tx pgx.Tx) error {
		if err := fn(tx); err != nil {
			return err
		}
		return tx.QueryRow(ctx, `select exists (select from orders)`).Scan(&saved)
	})
	if err != nil || !saved {
		return err
	}
	v.then()
	return io.ErrUnexpectedEOF
}

// The saga may have committed and been purged, or the process may have reached a former primary.
func TestSagaThatIsMissingAfterItsCommitWaitsForAnOperator(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	x := w.executor(func(c *saga.Config) { c.Transactor = vanishing{w.pool, func() { w.exec(loseAll) }} })
	o := w.order("", ok, ok)
	if _, err := execute(t.Context(), x, o); !errors.Is(err, saga.ErrOutcomeUnknown) {
		t.Errorf("Execute = %v, want ErrOutcomeUnknown", err)
	}
	r := w.relay()
	w.toTheEnd(r)
	events := query[int](w, `select count(*)::int from mesh.outbox where event_type = $1`, saga.DeadEventType)
	if n := w.liveEffects(); n != 2 || events != 1 {
		t.Fatalf("%d effects and %d events of a dead saga, want 2 and 1", n, events)
	}
	if _, err := (saga.Operator{DB: w.pool}).Replay(t.Context(), o.saga, saga.Decision{}); err != nil {
		t.Fatal(err)
	}
	w.toTheEnd(r)
	if n := w.liveEffects(); n > 0 {
		t.Errorf("%d effects remain after the replay", n)
	}
}

// The promotion comes after Execute has returned.
func TestSagaThatIsLostInALongFailoverIsUndone(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	p, through := newProxy(t, w.url)
	x := w.executorOn(w.connect(through), func(c *saga.Config) { c.SettleTimeout = 200 * time.Millisecond })
	o := w.order("", ok, ok)
	work := o.command()
	work.Rules = func(context.Context, *order) error {
		p.cut(true)
		w.exec(loseAll)
		return nil
	}
	if err := saga.Execute(t.Context(), x, work); told(err) != toldLeft {
		t.Fatalf("Execute = %v, want a CompensationError", err)
	}
	p.cut(false)
	meshtest.Await(t, "the saga to be recorded again", func() bool { return query[bool](w, `select exists (select from mesh.saga)`) })
	w.toTheEnd(w.relay())
	if s := w.check(o, toldLeft); s.outcome != saga.OutcomeCompensated {
		t.Errorf("the saga is %q", s.outcome)
	}
}
