//go:build full

package saga_test

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/saga"
)

func isCommit(request []byte) bool {
	return bytes.HasPrefix(request, []byte("commit"))
}

// The answer of COMMIT is lost: the executor asks what was decided, and its caller is told so.
func TestLostAnswerOfCommitIsSettled(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	p, through := newProxy(t, w.url)
	pool := w.connect(through)
	x := w.executorOn(pool)
	commits := 0
	p.losing(func(_ int, request []byte) bool {
		if isCommit(request) {
			commits++
			return true
		}
		return false
	})
	o := w.order("", ok, ok)
	_, err := execute(t.Context(), x, o)
	if err != nil || commits != 1 {
		t.Errorf("Execute = %v after %d commits, want nil after 1", err, commits)
	}
	if s := w.check(o, told(err)); !s.committed {
		t.Error("it did not commit")
	}
}

// Postgres is away after the lost answer: nothing is compensated, the caller is told that the outcome is unknown, and the relay
// finishes.
func TestUnknownOutcomeIsLeftToTheRelay(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	p, through := newProxy(t, w.url)
	x := w.executorOn(w.connect(through), func(c *saga.Config) { c.SettleTimeout = 300 * time.Millisecond })
	p.losing(func(_ int, request []byte) bool {
		p.refuse = p.refuse || isCommit(request) // it holds the lock
		return isCommit(request)
	})
	o := w.order("", ok, ok)
	ended := make(chan error, 1)
	p.mu.Lock()
	p.after = func() { p.cut(true) }
	p.mu.Unlock()
	go func() { _, err := execute(t.Context(), x, o); ended <- err }()
	err := <-ended
	if !errors.Is(err, saga.ErrOutcomeUnknown) {
		t.Errorf("Execute = %v, want ErrOutcomeUnknown", err)
	}
	w.toTheEnd(w.relay())
	if s := w.check(o, told(err)); !s.committed {
		t.Error("it did not commit")
	}
}

// Without a log nobody can tell: the caller is told so, and nothing is compensated.
func TestUnknownOutcomeInMemoryIsNotCompensated(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.durable = false
	p, through := newProxy(t, w.url)
	x := w.executorOn(w.connect(through))
	for _, modes := range [][]string{{ok, ok}, nil} {
		p.losing(func(_ int, request []byte) bool { return isCommit(request) })
		o := w.order("", modes...)
		_, err := execute(t.Context(), x, o)
		if !errors.Is(err, saga.ErrOutcomeUnknown) {
			t.Errorf("%v: Execute = %v, want ErrOutcomeUnknown", modes, err)
		}
		if !query[bool](w, `select exists (select from orders where id = $1)`, o.ID) {
			t.Errorf("%v: it did not commit", modes)
		}
		for _, e := range w.part.entries(o.saga) {
			if e.what != "applied" {
				t.Errorf("the participant recorded %+v, want no compensation", e)
			}
		}
		checked("commit-keeps-effects")
	}
}

// The answer of each single request to Postgres is lost, in turn.
func TestLostAnswerOfEachStatement(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	p, through := newProxy(t, w.url)
	r := w.relay()
	for _, fail := range []string{"", "rule"} {
		for at, reached := 1, true; reached; at++ {
			pool := w.connect(through) // asks everything anew
			p.losing(func(n int, _ []byte) bool { return n == at })
			o := w.order(fail, ok, ok)
			_, err := execute(t.Context(), w.executorOn(pool), o)
			reached = p.count() >= at
			pool.Close()
			w.toTheEnd(r)
			w.check(o, told(err))
		}
	}
}

// careless commits whatever comes.
type careless struct{ pool *pgxpool.Pool }

func (c careless) InTx(ctx context.Context, fn func(pgx.Tx) error) error {
	tx, err := c.pool.Begin(ctx)
	if err != nil {
		return err
	}
	return errors.Join(fn(tx), tx.Commit(ctx))
}

// What a Transactor commits though it failed is committed, and its effects stay; but it is no success.
func TestTransactorThatCommitsAFailedSaveIsReported(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	x := w.executor(func(c *saga.Config) { c.Transactor = careless{w.pool} })
	o := w.order("save", ok)
	if _, err := execute(t.Context(), x, o); !errors.Is(err, errSave) || !strings.Contains(err.Error(), "Transactor") {
		t.Errorf("Execute = %v, want errSave and a mention of the Transactor", err)
	}
	for _, e := range w.part.entries(o.saga) {
		if e.what != "applied" {
			t.Errorf("invariant commit-keeps-effects: the participant recorded %+v, want no compensation", e)
		}
	}
	checked("commit-keeps-effects")
}

// Callers go away at random moments after BEGIN, or after COMMIT, was sent. Nobody could tell later what a saga in memory had come to,
// so its caller must be told, and its effects must agree.
func TestCallerThatGoesAwayLeavesNoSagaInDoubt(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.durable = false
	p, through := newSlowProxy(t, w.url, 5*time.Millisecond)
	x := w.executorOn(w.connect(through))
	random := rand.New(rand.NewPCG(1, 2))
	count := map[string]int{}
	for n := range 60 {
		ctx, cancel := context.WithCancel(t.Context())
		after := time.Duration(random.Int64N(int64(8 * time.Millisecond)))
		p.losing(func(number int, request []byte) bool {
			if isCommit(request) || n%2 == 0 && n > 0 && number == 1 { // the first saga reads the size limit before BEGIN
				time.AfterFunc(after, cancel)
			}
			return false
		})
		o := w.order("", ok)
		_, err := execute(ctx, x, o)
		cancel()
		committed := query[bool](w, `select exists (select from orders where id = $1)`, o.ID)
		if got := told(err); got != toldOK && got != toldOriginal || committed != (got == toldOK) {
			t.Errorf("committed is %v but Execute = %v, want them to agree", committed, err)
		}
		var alive int
		if err := w.part.pool.QueryRow(t.Context(), `select count(*) from effect where key like $1 || '/%' and alive`, o.saga).Scan(&alive); err != nil {
			t.Fatal(err)
		}
		if committed != (alive == 1) {
			t.Errorf("committed is %v with %d effects, want 1 effect exactly if it committed", committed, alive)
		}
		count[told(err)]++
	}
	if count[toldOK] == 0 || count[toldOriginal] == 0 {
		t.Errorf("results = %v, want both commits and rollbacks", count)
	}
	checked("commit-keeps-effects", "abort-undoes-effects", "truthful-result")
}
