package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"jetmesh/mesh"
)

// failures gives events scripts, which their handlers follow.
var failures = feature{
	name:  "failures",
	words: map[string]string{"script": "_ _ flaky fail fail poison bad postpone tomorrow panic hang slow write"},
	ops:   []op{{"mend", 1, func(w *world, _ line) bool { w.mended.Store(true); return false }}},
}

var errScript = errors.New("the script says so")

// follow plays an event's script. earlier counts the reader's earlier runs of the event.
func (w *world) follow(ctx context.Context, p payload, earlier int) error {
	time.Sleep(20 * time.Millisecond)
	if p.Script == "" || p.Edited {
		return ctx.Err()
	}
	w.acted("failures")
	broken, err := !w.mended.Load(), fmt.Errorf("%w, about %s", errScript, p.Secret)
	switch {
	case p.Script == "flaky" && earlier == 0, p.Script == "fail" && broken:
		return err
	case p.Script == "poison" && broken, p.Script == "bad": // only an edit helps a bad payload
		return mesh.Permanent(err)
	case p.Script == "postpone" && broken:
		return mesh.Postpone(10*time.Second, err)
	case p.Script == "tomorrow" && broken:
		return mesh.RetryAfter(24*time.Hour, err)
	case p.Script == "panic" && earlier == 0:
		panic(err)
	case p.Script == "hang" && earlier == 0:
		time.Sleep(2 * handlerTimeout)
	case p.Script == "hang-on" && earlier == 0: // until it is mended
		for !w.mended.Load() {
			time.Sleep(time.Second)
		}
	case p.Script == heavyScript:
		time.Sleep(heavyTime)
	case p.Script == "slow":
		time.Sleep(2 * time.Second)
	}
	return ctx.Err()
}

// waitsForTomorrow reports whether a reader follows that script. Only a row can be replayed before its retry, and only
// while such events do not fill the relay's bound of lag.
func (w *world) waitsForTomorrow(r *reader) bool { return r.owner == nil && !w.history.has("lag=2") }
