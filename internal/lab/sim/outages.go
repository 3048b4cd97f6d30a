package sim

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// outages gives the owners a RetryFor, lets one tenant's calls fail, and lets a proxy refuse the handlers' connections.
// A refusal excuses only the delay, so the rule on attempts sees that it costs none.
var outages = feature{
	name: "outages", needs: []string{"failures"},
	settings: map[string]string{"retry-for": "0s 20s 20s 45s"},
	ops: []op{
		{"refuse-logins {XX000|58000} for={3s|12s|30s}", 2, refuseLogins},
		{"break-tenant {new} to={recipient} in={outbox}", 1, breakTenant},
	},
	situations: []situation{{name: "overtime", lines: "{emit} script=fail; {emit}; until {mark} failed; wait 10s"}},
	next:       map[string]string{"handled": "refuse-logins", "retrying": "refuse-logins", "refuse-logins": "burst"},
}

const heavyFailureScript = "heavy-fail"

// retryFor returns the RetryFor that applies to a reader.
func (s settings) retryFor(reader string) time.Duration {
	switch {
	case reader == "hook":
		return 0
	case s.keepsDefaults():
		return defaultRetryFor
	}
	return s.duration("retry-for")
}

type loginRefusal struct {
	code  string
	until time.Time
	only  string // a process; "" for all
}

// refuseLogins refuses all handlers. A saved history with ordered readers and a standby may refuse only one process,
// which excuses a minute at most.
func refuseLogins(w *world, l line) bool {
	lasts := duration(l.arg("for"))
	stateOf[atomic.Pointer[loginRefusal]](w).Store(&loginRefusal{l.target(), time.Now().Add(lasts), l.arg("only")})
	if l.arg("only") != "" {
		lasts = min(lasts, time.Minute)
	}
	for _, r := range filter(w.readers, func(r *reader) bool { return r.once }) {
		r.holdUp().endIn(lasts)
	}
	return true
}

// mayLackLogins reports whether the proxy may have refused a reader's process between two times.
func (w *world) mayLackLogins(r *reader, from, to time.Time) bool {
	return w.history.has("refuse-logins") && slices.ContainsFunc(r.heldUp, func(s *span) bool { return s.overlaps(from, to) })
}

// behindProxy returns a pool like the given one, which hands out no connection during a refusal.
func (w *world) behindProxy(i *instance, pool *pgxpool.Pool) *pgxpool.Pool {
	cfg := pool.Config()
	cfg.PrepareConn = func(context.Context, *pgx.Conn) (bool, error) {
		if r := stateOf[atomic.Pointer[loginRefusal]](w).Load(); r != nil && time.Now().Before(r.until) && (r.only == "" || r.only == i.name) {
			return true, &pgconn.PgError{Severity: "FATAL", Code: r.code, Message: "the proxy refuses the login"}
		}
		return true, nil
	}
	return must(pgxpool.NewWithConfig(context.Background(), cfg))
}

// breakTenant writes many events whose calls fail slowly. Once their retries are due, a quiet tenant writes one event.
func breakTenant(w *world, l line) bool {
	state := stateOf[fairState](w)
	if state.floods == maxFloods {
		return false
	}
	state.floods = maxFloods // each event runs several times, and the rules take quadratic time
	time.Sleep(max(time.Until(state.deployed.Add(fairDelay)), paceMemory))

	began, db, consumer := time.Now(), w.database(l.arg("in")), recipientOfFlood(l)
	for n := range floodSize {
		mark := fmt.Sprint(l.target(), "f", n)
		w.write(line{"write", mark, "agg=" + mark, "tenant=broken", "script=" + heavyFailureScript, "in=" + db.name, "tx=flood"}, consumer)
	}
	w.endTx(db.name+" flood", true)
	time.Sleep(7 * time.Second)
	w.write(line{"write", l.target(), "agg=quiet/" + l.target(), "tenant=quiet", "in=" + db.name}, consumer)
	time.Sleep(10 * time.Second)
	if w.promisesTurns(began) {
		checkTurn(w, w.observe(), w.event(l.target()))
	}
	return true
}

// checkRetryFor: a failure exhausts no event within RetryFor, and the first one afterwards does, unless something
// has repeated the event. While versions differ, the shorter RetryFor may apply.
func checkRetryFor(w *world, f *facts) {
	skew := w.settings.duration("skew").Abs()
	repeated := w.phase != healed || slices.ContainsFunc(w.features, func(f *feature) bool {
		return f.fault || slices.Contains([]string{"decisions", "refills", "rebuilds", "resets", "moves", "batches", "restores", "adoption"}, f.name)
	})
	for _, r := range w.readers {
		limit := w.settings.retryFor(r.name)
		for _, s := range f.launches {
			limit = min(limit, s.settings.retryFor(r.name))
		}
		if limit == 0 {
			continue
		}
		for _, e := range filter(w.events, func(e *event) bool { return e.Script == "fail" && w.timesMarked(e.Mark) == 0 }) {
			runs := f.runsOf(r.name, e.Mark)
			if len(runs) == 0 {
				continue
			}
			if limit < defaultRetryFor {
				w.acted("outages")
			}
			first, latest := runs[0], runs[len(runs)-1]
			lasted := latest.began.Sub(first.began)
			for _, letter := range f.letters {
				ofFailure := letter.Subscription == r.name && letter.TraceId == e.Mark && letter.ErrorCode == "handler_error"
				if ofFailure && w.checks("retry-for", false, r.name, e.Mark) && lasted < limit-skew-time.Second {
					w.fail("retry-for", r.name, "%s is exhausted after %s of %s", e.Mark, lasted, limit)
				}
			}
			overdue := filter(runs, func(run run) bool { return !run.succeeded && run.began.Sub(first.ended) > limit+time.Second })
			if w.checks("retry-for", repeated, "end", r.name, e.Mark) && len(overdue) > 1 && len(runs) > latest.settings.attempts() {
				w.fail("retry-for", r.name, "%s has failed %d times after its RetryFor of %s", e.Mark, len(overdue), limit)
			}
		}
	}
}
