package flowmodel

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/flows/flowstate"
)

const retention = 100 * time.Hour // of the barrier

// A defect removes one mechanism, to show that the rules notice.
type defect int

const (
	none            defect = iota
	noTombstone            // an undo that comes first leaves no row in the barrier
	noExpiry               // participants accept requests of any age
	noAgeLimit             // the flow believes that the barrier never forgets
	noTimerNumbers         // any timer counts as the current one
	noKeys                 // any reply counts as one for the current step
	timeoutRefuses         // a deadline counts as a refusal
	dropEarlyEvents        // an event before its step is dropped
	lostTimer              // a stalled flow gets no timer
	oneEventOfAType        // a second event of a type counts as a duplicate
	silentSkips            // the flow is not told of a skipped event
)

// A letter is a request or an undo for a participant, or else a message for the flow.
type letter struct {
	send    *flowstate.Send
	message flowstate.Message
}

// A world is one flow, its participants, and the messages between them.
type world struct {
	*rand.Rand
	defect   defect
	now      time.Time
	versions []*flowstate.Definition // those of the running processes
	steps    []flowstate.StepDefinition
	failing  float64 // how often a function of the definition fails
	hasLate  bool
	calm     bool // no more refusals, dead letters or rollbacks

	flow   flowstate.Flow
	purged bool
	timer  *flowstate.Message // scheduled for dueAt
	dueAt  time.Time

	inFlight, deadLetters, sent []letter
	barrier                     barrier

	watch
	log []string
}

func newWorld(seed uint64, d defect) *world {
	w := &world{Rand: rand.New(rand.NewPCG(seed, 0x666c6f77)), defect: d, now: time.Unix(1e9, 0).UTC(), barrier: barrier{}, watch: newWatch()}
	w.hasLate = w.IntN(2) == 0
	for i := range 1 + w.IntN(4) {
		w.steps = append(w.steps, w.newStep(fmt.Sprint("step", i+1)))
	}
	changed := append(slices.DeleteFunc(slices.Clone(w.steps), func(flowstate.StepDefinition) bool { return w.IntN(4) == 0 }), w.newStep("added"))
	w.Shuffle(len(changed), func(i, j int) { changed[i], changed[j] = changed[j], changed[i] })
	first, second := w.newDefinition(w.steps), w.newDefinition(changed)
	w.versions = [][]*flowstate.Definition{{first}, {first}, {first, second}, {second}}[w.IntN(4)]
	return w
}

func (w *world) newDefinition(steps []flowstate.StepDefinition) *flowstate.Definition {
	d := &flowstate.Definition{Name: "model", Steps: steps, MaxAttempts: 3, Retention: 7 * 24 * time.Hour, BarrierRetention: retention, HasLate: w.hasLate}
	if w.defect == noAgeLimit {
		d.BarrierRetention *= 100
	}
	return d
}

// newStep makes a step that adds each answer, which is the step's name, to the flow's data.
func (w *world) newStep(name string) flowstate.StepDefinition {
	s := flowstate.StepDefinition{Name: name, Within: time.Hour}
	s.Apply = func(data json.RawMessage, a flowstate.Answer) (json.RawMessage, error) {
		var answers []string
		if err := errors.Join(w.mayFail(), json.Unmarshal(data, &answers)); err != nil {
			return nil, err
		}
		return json.Marshal(append(answers, string(a.Payload)))
	}
	kind := w.IntN(8)
	if kind < 2 {
		s.Events = []flowstate.EventDefinition{{Type: name, Apply: s.Apply}}
		s.Apply = nil
		s.UndoInLate = kind == 0
		return s
	}
	s.To = flowstate.Address{Consumer: name, Type: "do"}
	s.Request = func(data json.RawMessage) (json.RawMessage, error) { return data, w.mayFail() }
	if kind > 2 {
		s.Undo = flowstate.Undo{To: flowstate.Address{Consumer: name, Type: "undo"}, Within: 24 * time.Hour}
	}
	return s
}

func (w *world) mayFail() error {
	if w.Float64() < w.failing {
		return errors.New("the code fails")
	}
	return nil
}

func (w *world) unless(oneIn int) bool { return w.calm || w.IntN(oneIn) > 0 }

func (w *world) logf(format string, args ...any) {
	w.log = append(w.log, fmt.Sprint(w.now.Sub(w.flow.StartedAt), " ", fmt.Sprintf(format, args...)))
}

func (w *world) post(l letter) {
	w.inFlight = append(w.inFlight, l)
	w.sent = append(w.sent, l)
}

func (w *world) take(from *[]letter) letter {
	i := w.IntN(len(*from))
	l := (*from)[i]
	*from = slices.Delete(*from, i, i+1)
	return l
}

// run starts the flow, makes random moves, and then lets the flow end.
func (w *world) run() {
	result, err := flowstate.Start(w.newDefinition(w.steps), flowstate.Flow{ID: "flow", AggregateID: "order", Data: json.RawMessage("[]")}, w.now)
	w.require(err == nil, "ends", "Start failed: %v", err)
	w.commit(result)
	w.failing = []float64{0, 0, 0.3}[w.IntN(3)]
	for range w.IntN(80) {
		w.move()
	}
	w.calm = true
	w.failing = []float64{0, 0, 1}[w.IntN(3)]
	for _, s := range w.steps {
		w.publish(s)
	}
	w.settle()
	if w.IntN(2) == 0 {
		w.pass(2 * retention)
	}
	w.inFlight = append(w.inFlight, w.sent...)
	w.settle()
	if w.flow.Flagged() {
		w.handle(nil, flowstate.Message{Action: flowstate.ActionResolve})
	}
	if w.flow.State.Finished() {
		w.pass(max(0, w.dueAt.Sub(w.now)))
		w.settle()
		w.require(w.purged, "ends", "the flow is %s, and was not purged", w.flow.State)
	}
}

func (w *world) move() {
	switch n := w.IntN(100); {
	case n < 50 && len(w.inFlight) > 0:
		w.deliver(w.take(&w.inFlight))
	case n < 58 && len(w.sent) > 0:
		w.deliver(w.sent[w.IntN(len(w.sent))])
	case n < 62 && len(w.deadLetters) > 0:
		w.deliver(w.take(&w.deadLetters))
	case n < 72:
		w.publish(w.steps[w.IntN(len(w.steps))])
	case n < 76:
		kind := []string{flowstate.TypeReplied, flowstate.TypeRefused, flowstate.TypeUndone, flowstate.TypeUndoRefused}[w.IntN(4)]
		w.deliver(letter{message: flowstate.Message{Type: kind, Key: []string{"other/1", ""}[w.IntN(2)]}})
	case n < 86:
		w.pass(time.Duration(w.IntN(600)) * time.Second)
	case n < 91 && !w.flow.State.Finished():
		w.pass(max(0, w.dueAt.Sub(w.now)))
	case n == 91:
		w.pass(retention)
	case n > 91:
		actions := []string{flowstate.ActionRetry, flowstate.ActionRetry, flowstate.ActionRetry, flowstate.ActionUndo, flowstate.ActionSkip, flowstate.ActionResolve}
		action := actions[w.IntN(len(actions))]
		if w.IntN(40) == 0 {
			action = flowstate.ActionErase
		}
		w.handle(nil, flowstate.Message{Action: action})
	}
}

// settle delivers all messages and awaits each timer, until the flow is finished or dead.
func (w *world) settle() {
	for moves := 0; ; moves++ {
		w.require(moves < 2000, "ends", "the flow is still %s", w.flow.State)
		switch {
		case len(w.inFlight) > 0:
			w.deliver(w.take(&w.inFlight))
		case w.flow.State.Finished() || w.flow.State == flowstate.Dead:
			return
		default:
			w.pass(max(0, w.dueAt.Sub(w.now)))
		}
	}
}

// pass lets time pass. A timer that is due leaves the schedule, and can no longer be cancelled.
func (w *world) pass(d time.Duration) {
	w.now = w.now.Add(d)
	w.barrier.purge(w.now.Add(-retention))
	if w.timer != nil && !w.dueAt.After(w.now) {
		w.post(letter{message: *w.timer})
		w.timer = nil
	}
}

func (w *world) publish(s flowstate.StepDefinition) {
	for _, e := range s.Events {
		event := flowstate.Message{Type: e.Type, PublishedID: fmt.Sprint("event", len(w.sent)), Answer: flowstate.Answer{Payload: []byte(s.Name)}}
		if w.unless(8) {
			w.post(letter{message: event})
			continue
		}
		w.deadLetters = append(w.deadLetters, letter{message: event})
		w.post(letter{message: flowstate.Message{Type: e.Type, PublishedID: event.PublishedID, Skipped: true}})
	}
}

func (w *world) deliver(l letter) {
	switch {
	case l.send == nil:
		w.handle(w.versions[w.IntN(len(w.versions))], l.message)
	case w.unless(8):
		w.participate(*l.send)
	default:
		w.deadLetters = append(w.deadLetters, l)
	}
}

// participate does what the wrapper of a participant does.
func (w *world) participate(s flowstate.Send) {
	step := s.To.Consumer
	answer := func(kind string) {
		w.logf("%s answers %s", step, kind)
		w.post(letter{message: flowstate.Message{Type: kind, Key: s.Key, Answer: flowstate.Answer{Payload: []byte(step)}}})
	}
	rows, known := w.barrier[s.Key]
	switch {
	case s.Undo && known && !rows.undone && !w.unless(10):
		answer(flowstate.TypeUndoRefused)
	case s.Undo:
		if (known || w.defect != noTombstone) && w.barrier.pass(s.Key, true, w.now) {
			w.undoEffect(step)
		}
		answer(flowstate.TypeUndone)
	case w.defect != noExpiry && !w.now.Before(s.Expires), !w.barrier.pass(s.Key, false, w.now):
		w.logf("%s ignores its request", step)
	case w.unless(6):
		w.makeEffect(step)
		answer(flowstate.TypeReplied)
	default:
		w.barrier.pass(s.Key, true, w.now)
		answer(flowstate.TypeRefused)
	}
}

// handle does what the flow's handler does, or the operator's process if def is nil.
func (w *world) handle(def *flowstate.Definition, m flowstate.Message) {
	if w.purged {
		return
	}
	m.Now = w.now
	w.logf("the flow gets %s%s %s %d", m.Type, m.Action, m.Key, m.Timer)
	before := clone(w.flow)
	seen, ok := w.distort(m)
	result := flowstate.Result{Flow: w.flow}
	if ok {
		result = flowstate.Next(def, w.flow, seen)
	}
	if result.Call != "" && w.mayFail() != nil {
		seen.Failure = "Done or Undone fails"
		result = flowstate.Next(def, w.flow, seen)
	}
	w.require(reflect.DeepEqual(w.flow, before), "pure", "Next changed its argument")
	if m.Action == "" && !w.unless(10) {
		w.logf("and rolls back")
		w.inFlight = append(w.inFlight, letter{message: m})
		return
	}
	w.checkMessage(m, result)
	w.commit(result)
}

// distort changes a message as the world's defect says, or drops it.
func (w *world) distort(m flowstate.Message) (_ flowstate.Message, keep bool) {
	i := w.flow.Current()
	switch {
	case w.defect == silentSkips:
		return m, !m.Skipped
	case w.defect == oneEventOfAType && m.PublishedID != "":
		m.PublishedID = m.Type
	case i < 0 || m.Action != "":
	case w.defect == noTimerNumbers:
		m.Timer = w.flow.Timer
	case w.defect == noKeys:
		m.Key = w.flow.Steps[i].Key
	case w.defect == timeoutRefuses && m.Timer == w.flow.Timer && w.flow.Steps[i].Status == flowstate.StepWaiting && w.flow.Steps[i].Key != "":
		m.Type = flowstate.TypeRefused
		m.Key = w.flow.Steps[i].Key
	case w.defect == dropEarlyEvents && !strings.HasPrefix(m.Type, "flow."):
		return m, w.flow.Steps[i].Awaits == m.Type
	}
	return m, true
}

// commit does what flowstore does with a result.
func (w *world) commit(r flowstate.Result) {
	w.purged = r.Purge
	if !r.Changed {
		return
	}
	old := w.flow
	w.flow = flowstate.Flow{ID: r.Flow.ID, AggregateID: r.Flow.AggregateID, Definition: r.Flow.Definition, Data: r.Flow.Data, History: r.Flow.History}
	progress, _ := json.Marshal(r.Flow)
	w.require(json.Unmarshal(progress, &w.flow) == nil, "pure", "the flow cannot be read back: %s", progress)
	if w.flow.Timer != old.Timer {
		w.timer = nil
		w.dueAt = w.flow.DueAt
		if !w.dueAt.IsZero() && (w.defect != lostTimer || w.flow.Problem == "") {
			w.timer = &flowstate.Message{Type: flowstate.TypeTimer, Timer: w.flow.Timer}
		}
	}
	for _, s := range r.Send {
		w.post(letter{send: &s})
	}
	w.logf("the flow is %s at %q %s", w.flow.State, w.flow.Step(), w.flow.Problem)
	w.checkCommit(r)
}

func clone(f flowstate.Flow) flowstate.Flow {
	f.Data = slices.Clone(f.Data)
	f.Steps = slices.Clone(f.Steps)
	f.History = slices.Clone(f.History)
	f.LooseEnds = slices.Clone(f.LooseEnds)
	if f.Cause != nil {
		f.Cause = new(*f.Cause)
	}
	return f
}

// A barrier is a participant's table of that name, by key.
type barrier map[string]barrierRows

type barrierRows struct {
	undone bool
	last   time.Time
}

// pass is the SQL function flow_barrier.
func (b barrier) pass(key string, undo bool, now time.Time) bool {
	rows, known := b[key]
	if !known || undo && !rows.undone {
		b[key] = barrierRows{undo, now}
	}
	if undo {
		return known && !rows.undone
	}
	return !known
}

func (b barrier) purge(before time.Time) {
	for key, rows := range b {
		if rows.last.Before(before) {
			delete(b, key)
		}
	}
}
