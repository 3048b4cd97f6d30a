package sim

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"jetmesh/mesh"
)

// failures gives events scripts, which their handlers follow.
var failures = feature{
	name: "failures",
	words: map[string]string{
		"script":          "_ _ flaky fail fail poison bad postpone poll tomorrow panic hang stuck slow write",
		"steps-retrying":  "handler:record handler:record handler:read handler:outcome handler:ack handler:commit relay:event relay:commit",
		"steps-exhausted": "handler:letter handler:record handler:outcome handler:ack relay:commit",
		"steps-failing":   "handler:record handler:outcome handler:ack",
		"steps-running":   "handler:ack handler:commit handler:state",
	},
	ops: []op{{"mend", 1, func(w *world, _ line) bool { w.mended.Store(true); return false }}},
	situations: []situation{
		{name: "retrying", lines: "{emit} script={fail|fail|flaky|postpone|poll|tomorrow}; {emit}; until {mark} failed"},
		{name: "exhausted", lines: "{emit} script={poison|poison|bad|fail}; {emit}; until {mark} exhausted; wait 300ms"},
		{name: "stuck", lines: "{emit} script=stuck; {emit}; until {mark} running"},
		{name: "running", lines: "{emit} script={slow|long|hang}; {emit}; until {mark} running"},
		{name: "failing", lines: "{emit} script={flaky|flaky|fail}; {emit}; until {mark} running"},
		{name: "recovered", lines: "{emit} script=flaky; until {mark} handled; wait 300ms"},
	},
	states: map[string]func(*world, string) bool{
		"running":   hasRun(func(r run) bool { return r.ended.IsZero() }),
		"failed":    hasRun(func(r run) bool { return !r.ended.IsZero() && !r.succeeded }),
		"exhausted": hasRun(func(r run) bool { return !r.ended.IsZero() && !r.succeeded && r.again == 0 }),
	},
}

const postponement = 10 * time.Second

var errScript = errors.New("the script says so")

// postpones reports whether a script postpones its event until it is mended. "poll" also fails once.
func postpones(script string) bool { return script == "postpone" || script == "poll" }

// follow plays an event's script. earlier counts the reader's earlier runs of the event.
func (w *world) follow(ctx context.Context, p payload, earlier int, timeout time.Duration) error {
	time.Sleep(20 * time.Millisecond)
	if p.Script == "" || p.Edited {
		return ctx.Err()
	}
	w.acted("failures")
	broken, err := !w.mended.Load(), fmt.Errorf("%w, about %s", errScript, p.Secret)
	switch {
	case p.Script == "flaky" && earlier == 0, p.Script == "poll" && earlier == 1, p.Script == "fail" && broken:
		return err
	case p.Script == "poison" && broken, p.Script == "bad": // only an edit helps a bad payload
		return mesh.Permanent(err)
	case postpones(p.Script) && broken:
		return mesh.Postpone(postponement, err)
	case p.Script == "tomorrow" && broken:
		return mesh.RetryAfter(24*time.Hour, err)
	case p.Script == "panic" && earlier == 0:
		panic(err)
	case p.Script == "hang" && earlier == 0:
		time.Sleep(2 * timeout)
	case p.Script == "hang-on" && earlier == 0: // until it is mended
		for !w.mended.Load() {
			time.Sleep(time.Second)
		}
	case p.Script == "stuck" && earlier == 0, p.Script == downScript && stateOf[fairState](w).down.Load():
		<-ctx.Done()
	case p.Script == heavyScript:
		time.Sleep(heavyTime)
	case p.Script == heavyFailureScript && broken && earlier < maxAttempts-1: // a receiver that failed on would keep its breaker open
		time.Sleep(heavyTime)
		return err
	case p.Script == "long" && earlier == 0: // a repeat would overtake it
		time.Sleep(timeout * 2 / 3)
	case p.Script == "slow":
		time.Sleep(2 * time.Second)
	}
	return ctx.Err()
}

// waitsForTomorrow reports whether a reader follows that script. Only a row can be replayed before its retry, and only
// while such events do not fill the relay's bound of lag.
func (w *world) waitsForTomorrow(r *reader) bool { return !r.hasQueue() && !w.history.has("lag=2") }

// laggards makes a subscription's handler slow for a while, so that it falls behind.
var laggards = feature{
	name: "laggards",
	ops: []op{{"slow-down {subscription} for={10s|30s}", 2, func(w *world, l line) bool {
		stateOf[laggingUntil](w).Store(l.target(), time.Now().Add(duration(l.arg("for"))))
		return false
	}}},
	situations: []situation{{name: "lagging", lines: "slow-down {subscription} for=30s; {emit}; {emit}; {emit} agg=3; {emit}; {emit} agg=2"}},
}

type laggingUntil struct{ sync.Map } // by reader

func (w *world) lagBehind(reader string, inBatch bool) {
	if until, ok := stateOf[laggingUntil](w).Load(reader); ok && time.Now().Before(until.(time.Time)) {
		w.acted("laggards")
		time.Sleep(map[bool]time.Duration{false: 3 * time.Second, true: 500 * time.Millisecond}[inBatch])
	}
}
