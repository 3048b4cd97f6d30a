package saga_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"

	"github.com/jackc/pgx/v5"

	"jetmesh/saga"
)

// checks counts how often this process has checked each invariant. A violation is reported as "invariant <name>: ",
// which the mutation gate (make saga-gate) looks for.
var (
	checksMu sync.Mutex
	checks   = map[string]int{}
)

func checked(invariants ...string) {
	checksMu.Lock()
	defer checksMu.Unlock()
	for _, i := range invariants {
		checks[i]++
	}
}

// report goes to stderr: with -v it is seen, and without when a test failed.
func report() {
	checksMu.Lock()
	defer checksMu.Unlock()
	if len(checks) == 0 {
		return
	}
	for _, i := range slices.Sorted(maps.Keys(checks)) {
		fmt.Fprintf(os.Stderr, "%s checked %d times\n", i, checks[i])
	}
}

// What a caller was told, as a child process writes it.
const (
	toldOK       = "ok"
	toldOriginal = "original"
	toldLeft     = "left"
	toldUnknown  = "unknown"
	toldNothing  = ""
)

func told(err error) string {
	switch {
	case err == nil:
		return toldOK
	case errors.Is(err, saga.ErrOutcomeUnknown):
		return toldUnknown
	case errors.As(err, new(*saga.CompensationError)):
		return toldLeft
	}
	return toldOriginal
}

// seen is a saga that has ended, and what it left.
type seen struct {
	outcome   string
	id        string
	committed bool
	effects   map[int]bool // alive, by step
}

// check checks the invariants of one order whose saga has ended, given what its caller was told.
func (w *world) check(o *order, toldAs string) (s seen) {
	w.t.Helper()
	ctx := context.Background()
	bad := func(invariant, format string, args ...any) {
		w.t.Helper()
		w.t.Errorf("invariant %s: %s (%v, %q): %s", invariant, o.ID, o.Modes, o.Fail, fmt.Sprintf(format, args...))
	}
	s.effects = map[int]bool{}
	s.committed = query[bool](w, `select exists (select from orders where id = $1)`, o.ID)
	s.outcome = query[string](w, `select coalesce((select outcome from mesh.saga where name = $1), '')`, o.ID)
	s.id = query[string](w, `select coalesce((select id::text from mesh.saga where name = $1), '')`, o.ID)
	journal := w.part.entries(s.id)
	rows, _ := w.part.pool.Query(ctx, `select key, applied, alive from effect where key like $1 || '/%'`, s.id)
	var key string
	var applied int
	var alive bool
	if _, err := pgx.ForEachRow(rows, []any{&key, &applied, &alive}, func() error {
		k, err := saga.ParseKey(key)
		s.effects[k.Seq] = alive
		if applied > 1 {
			bad("applied-once", "key %s was applied %d times", key, applied)
		}
		return err
	}); err != nil {
		w.t.Fatal(err)
	}
	checked("applied-once")
	w.checkOrphans(bad)

	checked("saga-ends")
	if s.id != "" && !slices.Contains([]string{saga.OutcomeCommitted, saga.OutcomeCompensated, saga.OutcomeDead}, s.outcome) {
		bad("saga-ends", "it has not ended, it is %q", s.outcome)
	}
	if s.committed {
		checked("commit-keeps-effects")
		if s.outcome != saga.OutcomeCommitted {
			bad("commit-keeps-effects", "it committed, but is %q", s.outcome)
		}
		for seq := range o.Modes {
			if !s.effects[seq+1] {
				bad("commit-keeps-effects", "it committed, but effect %d is not there", seq+1)
			}
		}
		for _, e := range journal {
			if e.what != "applied" {
				bad("commit-keeps-effects", "it committed, but step %d was compensated: %s", e.seq, e.what)
			}
		}
	} else {
		checked("abort-undoes-effects")
		if s.outcome == saga.OutcomeCommitted {
			bad("abort-undoes-effects", "its header says that it committed")
		}
		for seq, alive := range s.effects {
			if alive && s.outcome != saga.OutcomeDead {
				bad("abort-undoes-effects", "it did not commit, but effect %d remains", seq)
			}
		}
	}
	checked("truthful-result")
	if toldAs == toldOK && !s.committed || toldAs == toldOriginal && s.committed {
		bad("truthful-result", "its caller was told %q, committed is %v", toldAs, s.committed)
	}
	checked("events-match-commit")
	events := query[int](w, `select count(*)::int from mesh.outbox where aggregate_id = $1`, o.ID)
	if want := map[bool]int{true: 1}[s.committed]; events != want {
		bad("events-match-commit", "%d events, want %d", events, want)
	}
	w.checkOrder(journal, bad)
	w.checkHeader(s.id, bad)
	return s
}

// checkOrphans checks that every saga that called a participant is in the log.
func (w *world) checkOrphans(bad func(string, string, ...any)) {
	w.t.Helper()
	if !w.durable {
		return
	}
	ids := map[string]bool{}
	w.part.mu.Lock()
	for _, e := range w.part.journal {
		ids[e.saga] = true
	}
	w.part.mu.Unlock()
	if n := query[int](w, `select count(*)::int from unnest($1::uuid[]) as asked (id) where not exists (select from mesh.saga h where h.id = asked.id)`, slices.Collect(maps.Keys(ids))); n > 0 {
		bad("abort-undoes-effects", "%d sagas called a participant and are not in the log", n)
	}
}

// checkOrder checks in the participant's journal that steps were undone in reverse order, and only after the abort.
func (w *world) checkOrder(journal []entry, bad func(string, string, ...any)) {
	w.t.Helper()
	checked("reverse-order")
	alive, tried := map[int]bool{}, map[int]bool{}
	for _, e := range journal {
		switch e.what {
		case "applied":
			alive[e.seq] = true
			continue
		case "undo failed":
			tried[e.seq] = true
		case "undone", "empty":
			delete(alive, e.seq)
			for later := range alive {
				if later > e.seq && !tried[later] {
					bad("reverse-order", "step %d was compensated while %d was in effect and had not been tried: %v", e.seq, later, journal)
				}
			}
		}
		if w.durable {
			checked("abort-before-undo")
			if e.outcome == "" || e.outcome == saga.OutcomeRunning || e.outcome == saga.OutcomeCommitted {
				bad("abort-before-undo", "step %d was compensated while the saga was %q", e.seq, e.outcome)
			}
		}
	}
	for later := range alive { // an effect that came after an earlier one was compensated
		for _, e := range journal {
			if (e.what == "undone" || e.what == "empty") && e.seq < later && !tried[later] {
				bad("reverse-order", "effect %d is there though step %d was compensated", later, e.seq)
			}
		}
	}
}

// checkHeader checks that a saga's outcome changed only by legal transitions, and that its epoch never decreased.
func (w *world) checkHeader(id string, bad func(string, string, ...any)) {
	w.t.Helper()
	if id == "" {
		return
	}
	checked("epoch-fence")
	rows, _ := w.pool.Query(context.Background(), `select old_outcome, new_outcome, old_epoch, new_epoch from audit where id = $1 order by n`, id)
	var from, to string
	var before, after int64
	if _, err := pgx.ForEachRow(rows, []any{&from, &to, &before, &after}, func() error {
		legal := map[string][]string{
			saga.OutcomeRunning:  {saga.OutcomeRunning, saga.OutcomeCommitted, saga.OutcomeAborting},
			saga.OutcomeAborting: {saga.OutcomeAborting, saga.OutcomeCompensated, saga.OutcomeDead},
			saga.OutcomeDead:     {saga.OutcomeAborting, saga.OutcomeCompensated, saga.OutcomeDead},
		}
		if !slices.Contains(legal[from], to) || after < before {
			bad("epoch-fence", "its header went from %s (epoch %d) to %s (epoch %d)", from, before, to, after)
		}
		return nil
	}); err != nil {
		w.t.Fatal(err)
	}
}
