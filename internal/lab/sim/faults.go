package sim

import "time"

// kills ends processes without warning, at once or right after one of their requests.
var kills = feature{
	name: "kills", fault: true, often: true, needs: []string{"deploys"},
	ops: []op{
		{"kill {process}", 3, onProcess((*world).kill)},
		{"kill-running {mark} times={1|2|2|3}", 1, killRunning},
		{"crash {step} nth={|||2|3}", 5, func(w *world, l line) bool {
			left := max(number(l.arg("nth")), 1)
			return w.setTrap(l, l.arg("request"), left, "kills", func(i *instance) fate {
				left--
				if left > 0 {
					return arrives
				}
				i.noteKill()
				return fatal
			})
		}},
	},
	next:  map[string]string{"burst": "kill", "retrying": "kill", "failing": "kill-running", "running": "kill-running", "lagging": "kill", "asking": "kill", "undoing": "kill", "refill": "kill-running", "refilling": "kill-running", "replay": "kill-running"},
	words: requestWords,
	heal:  healWires,
}

// killRunning kills each process that runs a mark, some times in a row, and starts it again.
func killRunning(w *world, l line) (killed bool) {
	since, limit := w.began, time.Second
	for range number(l.arg("times")) {
		var name string
		runs := hasRun(func(r run) bool {
			name = r.process
			return r.ended.IsZero() && r.began.After(since) && time.Since(r.began) < r.settings.timeout()
		})
		if !w.await(runs, l.target(), limit) || w.process(name) == nil {
			break
		}
		since = time.Now()
		killed = w.kill(w.process(name))
		w.start(w.process(name))
		limit = aftermath
	}
	return killed
}

// losses loses requests or their answers, once, several times in a row, or every second time.
var losses = feature{
	name: "losses", fault: true,
	ops: []op{
		{"lose {step} times={||3|10}", 4, func(w *world, l line) bool {
			return w.setTrap(l, l.arg("request"), number(l.arg("times")), "losses", func(*instance) fate { return lost })
		}},
		{"lose-answer {step} times={||3|10} alternate={||yes}", 4, func(w *world, l line) bool {
			return w.setTrap(l, l.arg("request"), number(l.arg("times")), "losses", func(*instance) fate { return unanswered })
		}},
	},
	words: requestWords,
	heal:  healWires,
}

// freezes holds a process's traffic back, at once or from one of its requests on, and cuts its connections.
var freezes = feature{
	name: "freezes", fault: true,
	ops: []op{
		{"freeze {process} for={3s|12s|40s}", 3, func(w *world, l line) bool {
			return w.onWire(l, duration(l.arg("for")), func(wire *wire) { wire.freeze(duration(l.arg("for"))) })
		}},
		{"stall {step} for={3s|12s|40s}", 3, func(w *world, l line) bool {
			return w.setTrap(l, l.arg("request"), 1, "freezes", func(i *instance) fate {
				i.wire.freeze(duration(l.arg("for")))
				w.accident(i.name).endIn(duration(l.arg("for")))
				return arrives
			})
		}},
		{"cut {process}", 2, func(w *world, l line) bool { return w.onWire(l, patience, func(wire *wire) { wire.cut(false) }) }},
	},
	next:  map[string]string{"burst": "freeze cut", "retrying": "freeze", "failing": "freeze cut", "running": "freeze cut", "lagging": "freeze"},
	words: requestWords,
	heal:  healWires,
}

var requestWords = map[string]string{
	"request": "event outcome outcome letter ack ack record record state read change api pull commit commit sql",
	"victim":  "operator",
}

func (w *world) onWire(l line, lasts time.Duration, fault func(*wire)) bool {
	p := w.process(l.target())
	if p == nil || p.running == nil {
		return false
	}
	w.accident(p.name).endIn(lasts)
	fault(p.running.wire)
	return true
}

// setTrap waits for requests of the line's process. The fault counts only once it springs.
func (w *world) setTrap(l line, kind string, times int, feature string, spring func(*instance) fate) bool {
	arm := func(i *instance) {
		t := &trap{kind: kind, times: times, alternate: l.arg("alternate") == "yes"}
		t.spring = func() fate {
			fate := spring(i)
			w.acted(feature)
			switch {
			case fate == arrives:
			case fate == fatal:
				w.accident(i.name).end()
				i.crashed.Store(w.absence(i.name))
			case requestKinds["pull"].MatchString(t.caught):
				w.accident(i.name).endIn(pullPatience)
			default:
				w.accident(i.name).endIn(patience)
			}
			return fate
		}
		i.wire.change(func() { i.wire.traps = append(i.wire.traps, t) })
	}
	if p := w.process(l.target()); p != nil && p.running != nil {
		arm(p.running)
	} else if waiting := stateOf[operatorTraps](w); l.target() == "operator" {
		*waiting = append(*waiting, arm)
	}
	return false
}

// watchFor gives the process's next request of a kind a fate. sent waits up to 3 s for that request.
func (i *instance) watchFor(kind string, spring func() fate) (sent func()) {
	sprung := make(chan struct{}, 1)
	t := &trap{kind: kind, spring: func() fate {
		defer signal(sprung)
		return spring()
	}}
	i.wire.change(func() { i.wire.traps = append(i.wire.traps, t) })
	return func() {
		await(sprung, time.Now().Add(3*time.Second))
		i.wire.change(func() { i.wire.traps = filter(i.wire.traps, func(other *trap) bool { return other != t }) })
	}
}

func healWires(w *world) {
	*stateOf[operatorTraps](w) = nil
	for _, i := range w.instances("") {
		i.wire.heal()
	}
}
