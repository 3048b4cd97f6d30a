package sim

import (
	"cmp"
	"context"
	"strings"
	"time"

	"jetmesh/internal/operator"
	"jetmesh/mesh"
)

// moves gives the consumer orders to a subscription of another name, and then deploys that name.
var moves = feature{
	name:  "moves",
	ops:   []op{{"move", 2, move}},
	words: map[string]string{"steps-move": "operator:change operator:record operator:state operator:commit"},
	next:  map[string]string{"retrying": "move", "exhausted": "move", "running": "move", "burst": "move"},
	heal: func(w *world) {
		for try := 0; stateOf[moveState](w).to != "" && !move(w, nil); try++ {
			w.checks("unfinished", false, "move")
			if try == 5 {
				w.fail("unfinished", "move", "it keeps failing after all faults have ended: %v", stateOf[moveState](w).err)
				return
			}
			w.finishRebuild() // only one command changes subscriptions at a time
			time.Sleep(20 * time.Second)
		}
	},
}

type moveState struct {
	to    string // of a move that has failed, and must be repeated
	err   error
	lasts *span
}

func move(w *world, _ line) bool {
	r, state := w.reader("orders"), stateOf[moveState](w)
	if _, ok := w.observe().firstStart(func(s settings) bool { return s["owner"] == r.subscription }); !ok {
		return false
	}
	state.to = cmp.Or(state.to, r.subscription+"x")
	if state.lasts == nil {
		state.lasts = r.holdUp()
	}
	defer w.accident("move").end()
	defer func() {
		if state.to == "" {
			state.lasts.end()
			state.lasts = nil
		}
	}()
	state.err = w.direct(w.databases[0], func(ctx context.Context, i *instance, op operator.Operator) error {
		opts := operator.MoveOptions{Inbox: operator.Database{DB: i.home()}}
		for _, db := range w.databases[1:] {
			opts.Outboxes = append(opts.Outboxes, operator.Database{DB: i.pools[db]})
		}
		_, err := op.Move(ctx, mesh.Move{From: r.subscription, To: state.to, Wait: 40 * time.Second}, opts)
		return err
	})
	if state.err != nil {
		refused := strings.Contains(state.err.Error(), "has no inbox note")
		mustRepeat := strings.Contains(state.err.Error(), "stay paused") // an earlier try has paused them
		if refused && !mustRepeat {
			state.to = ""
		}
		return false
	}
	r.subscription = state.to
	state.to = ""
	w.deploy("owner", r.subscription)
	return true
}
