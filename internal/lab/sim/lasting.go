package sim

import (
	"slices"
	"strings"
)

// lasting leaves a fault in place until an operator repairs the mesh. Work that does not depend on it must finish before.
var lasting = feature{
	name: "lasting", fault: true, needs: []string{"transactions", "deploys"},
	ops: []op{
		{"abandon {process}", 2, onProcess(abandon)},
		{"forget {t1|t2} in={outbox}", 3, func(w *world, l line) bool {
			open, name := *stateOf[openTxs](w), w.database(l.arg("in")).name+" "+l.target()
			tx := open[name]
			if tx == nil {
				return false
			}
			delete(open, name) // so that no line ends it
			state := stateOf[lastingState](w)
			state.forgotten = append(state.forgotten, tx)
			return true
		}},
	},
	repair: func(w *world) {
		state := stateOf[lastingState](w)
		for _, tx := range state.forgotten {
			tx.commit()
		}
		abandoned := state.abandoned
		*state = (lastingState{})
		if abandoned != nil {
			w.start(abandoned)
		}
	},
}

type lastingState struct {
	abandoned *process
	forgotten []*openTx
}

// abandon kills one process for good: the sender of webhooks, the relay of an outbox without handlers, or one of several.
func abandon(w *world, p *process) bool {
	role, state := strings.TrimRight(p.name, "123"), stateOf[lastingState](w)
	spare := slices.ContainsFunc(w.processes, func(other *process) bool {
		return other != p && other.name != canaryName && strings.HasPrefix(other.name, role)
	})
	if state.abandoned != nil || !spare && role != "sender" && (role != "relay-beta" || w.settings["home"] == "beta") {
		return false
	}
	state.abandoned = p
	return w.kill(p)
}

// lacksRelay reports whether an outbox's only relay is abandoned.
func (w *world) lacksRelay(db *database) bool { return len(w.instances("relay-"+db.name)) == 0 }

// waitsForRepair returns why a lasting fault keeps an event from a reader, or "".
func (w *world) waitsForRepair(r *reader, e *event) string {
	keyIsLocked := !e.notBefore.IsZero() && len(stateOf[lastingState](w).forgotten) > 0 && slices.ContainsFunc(w.events, func(o *event) bool {
		return o.key != "" && o.key == e.key && o.outbox == e.outbox && o.committed.IsZero()
	})
	switch {
	case w.lacksRelay(e.outbox):
		return "has no relay"
	case r.name == "hook" && len(w.instances("sender")) == 0:
		return "has no sender"
	case keyIsLocked, e.id != "" && w.isReplaced(e):
		return "waits for the transaction that has its key"
	case slices.ContainsFunc(e.lockedBy, func(tx *openTx) bool { return !tx.ended }):
		return "waits for the transaction that cancels it"
	}
	return ""
}
