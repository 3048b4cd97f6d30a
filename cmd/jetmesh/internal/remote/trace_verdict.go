package remote

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/obs/errorgroup"
	"jetmesh/internal/text/quantity"
	"jetmesh/internal/webhooks/endpoints"
)

// A verdict says in a sentence what became of an id. Keep its words those of the console's pages/find/answer.ts.
type verdict struct {
	sentence string
	tone     operate.Tone
}

// findings are all that was found for an id.
type findings struct {
	trace         *client.Trace
	tree          *client.TraceTree
	records       []tracedRecord // the latest first
	subscriptions func() []client.Subscription
}

// A tracedRecord is an event, command, saga or flow of a trace.
type tracedRecord struct {
	name, state   string
	at            time.Time
	saga, flagged bool
}

var generatedID = regexp.MustCompile(`^[0-9a-f-]{32,36}$`)

// verdictOn returns a sentence such as "O-3 stopped at carrier: the carrier knows no address".
func (f findings) verdictOn(id string) verdict {
	wholeRequest := !slices.ContainsFunc(f.tree.Nodes, func(n client.TraceNode) bool { return n.Narrowed || n.Depth > 0 && !n.Own })
	own := *f.tree // a cause that has failed has not stopped the id
	own.Nodes = slices.DeleteFunc(slices.Clone(own.Nodes), func(n client.TraceNode) bool { return n.Depth > 0 && !n.Own })
	f.tree = &own
	v := f.whatIsOpen()
	if v.sentence == "" {
		v.sentence = f.howItEnded()
	}
	if wholeRequest && generatedID.MatchString(id) {
		id = "This request"
	}
	v.sentence = id + " " + v.sentence
	return v
}

func recordsOf(trace *client.Trace) (records []tracedRecord) {
	seen, flagged := map[string]bool{"": true}, map[string]bool{}
	for _, item := range trace.Items {
		flagged[item.SagaId] = flagged[item.SagaId] || item.Details["flagged"] == true
	}
	for _, item := range trace.Items {
		id := map[client.TraceItemsKind]string{"event": item.EventId, "command": item.CommandId, "saga": item.SagaId}[item.Kind]
		if seen[id] {
			continue
		}
		seen[id] = true
		detail := func(name string) string {
			text, _ := item.Details[name].(string)
			return text
		}
		r := tracedRecord{name: cmp.Or(detail("eventType"), detail("commandType"), detail("name")), at: item.At, saga: item.Kind == "saga", flagged: flagged[id]}
		state := cmp.Or(detail("state"), detail("status"), detail("outcome"), item.Status)
		r.state = groupStateCell(state).Terminal
		if item.Details["planned"] == true {
			r.state = "postponed"
		}
		if r.saga {
			r.state = sagaCell(state).Terminal
		}
		records = append(records, r)
	}
	slices.SortStableFunc(records, func(a, b tracedRecord) int { return b.at.Compare(a.at) })
	return records
}

// unfinished are the states of records that are in trouble or go on.
var unfinished = []string{"exhausted", "retrying", "failing", "dead", "waiting", "running", "undoing", "postponed"}

// openSteps says what a handler's state means for its request, the most urgent first.
var openSteps = []struct {
	state, verb string
	tone        operate.Tone
}{
	{"exhausted", "stopped at", operate.Red},
	{"held", "waits behind an exhausted event at", operate.Red},
	{"retrying", "is retrying at", operate.Amber},
	{"waiting", "waits for", operate.Plain},
	{"running", "is running at", operate.Plain},
	{"postponed", "is postponed at", operate.Plain},
}

// handlers returns the handlers in a state, with webhook endpoints last.
func (f findings) handlers(state string) []client.TraceNode {
	var owners, queues []client.TraceNode
	for _, n := range f.tree.Nodes {
		n.State = stateOfStep(&n)
		switch {
		case n.Kind != client.TraceNodeHandler || n.State != state && stateWord(n.State, false) != state:
		case n.Tap:
			queues = append(queues, n)
		default:
			owners = append(owners, n)
		}
	}
	return append(owners, queues...)
}

func (f findings) record(match func(tracedRecord) bool) (tracedRecord, bool) {
	if i := slices.IndexFunc(f.records, match); i >= 0 {
		return f.records[i], true
	}
	return tracedRecord{}, false
}

func (f findings) hasStep(state string) bool {
	return slices.ContainsFunc(f.tree.Nodes, func(n client.TraceNode) bool { return n.State == state })
}

// whatIsOpen returns no sentence if everything has ended.
func (f findings) whatIsOpen() verdict {
	if dead, ok := f.record(func(r tracedRecord) bool { return r.saga && (r.state == "dead" || r.flagged) }); ok {
		return verdict{"needs attention in " + dead.name + errorOf(f.handlers("exhausted")), operate.Red}
	}
	for _, open := range openSteps {
		steps := f.handlers(open.state)
		if len(steps) == 0 {
			continue
		}
		if v, ok := f.troubleOfOwner(&steps[0]); ok {
			return v
		}
		more := ""
		if len(steps) > 1 {
			more = " and " + quantity.Grouped(len(steps)-1, "other step")
		}
		return verdict{open.verb + " " + handlerName(&steps[0]) + more + errorOf(steps), open.tone}
	}
	for _, item := range f.trace.Items { // the tree lists only the endpoints that have failed
		if endpoint, ok := item.Details["waitsFor"].(string); ok && endpoint != "" {
			return verdict{sentence: fmt.Sprintf("waits for %s, which %v", endpoint, item.Details["why"])}
		}
	}
	if saga, ok := f.record(func(r tracedRecord) bool { return r.saga && slices.Contains(unfinished, r.state) }); ok {
		return verdict{sentence: "is in " + saga.name + ", which is " + saga.state}
	}
	switch {
	case f.hasStep("not copied"):
		return verdict{sentence: "waits for the relay"}
	case f.hasStep("scheduled"):
		return verdict{sentence: "waits for a scheduled event"}
	}
	for _, state := range unfinished { // the tree has only the latest requests
		if r, ok := f.record(func(r tracedRecord) bool { return r.state == state }); ok {
			return verdict{"has " + r.name + ", which is " + state, operate.State(state, "").Tone}
		}
	}
	return verdict{}
}

// troubleOfOwner blames the subscription of a step that has not failed itself, if that subscription is unwell.
func (f findings) troubleOfOwner(step *client.TraceNode) (verdict, bool) {
	if step.ErrorCode != "" || step.State == "held" || step.State == "running" {
		return verdict{}, false
	}
	owner := ownerOf(f.subscriptions(), step.Name)
	if owner == nil || owner.Health == nil {
		return verdict{}, false
	}
	state := owner.Health.State
	othersFlood := owner.FairBy != "" && state == subhealth.Behind // says nothing about this event's tenant
	if othersFlood || slices.Contains([]string{subhealth.Healthy, subhealth.CatchingUp, subhealth.Removed, subhealth.Failing, subhealth.Retrying, subhealth.Unknown}, state) {
		return verdict{}, false
	}
	verb := "is"
	if strings.HasPrefix(state, "no-") {
		verb = "has"
	}
	waits := "waits"
	if step.WaitedMs > 0 {
		waits = "has waited " + operate.Brief(time.Duration(float64(step.WaitedMs)*float64(time.Millisecond)))
	}
	health := operate.Health(owner.Health)
	sentence := fmt.Sprintf("%s for %s, which %s %s", waits, handlerName(step), verb, strings.TrimPrefix(health.Terminal, "! "))
	return verdict{sentence, health.Tone}, true
}

func (f findings) howItEnded() string {
	if saga, ok := f.record(func(r tracedRecord) bool { return r.saga }); ok && (saga.state == "undone" || saga.state == "resolved") {
		return "was " + saga.state + " in " + saga.name
	}
	latest := ""
	for _, n := range f.tree.Nodes {
		if n.Depth == 0 {
			latest = n.TraceId
		}
	}
	for _, n := range f.handlers("skipped") {
		if n.TraceId == latest {
			return "was skipped at " + handlerName(&n)
		}
	}
	if len(f.tree.Incomplete) > 0 || slices.ContainsFunc(f.tree.Asked, func(o client.OutboxAnswer) bool { return !o.Answered }) {
		return "has no failure in the part that was read"
	}
	for _, n := range f.tree.Nodes {
		if n.State == "taps only" && n.Kind == client.TraceNodeHandler && n.Name != endpoints.TopicsConsumer {
			return "reached only the taps of " + handlerName(&n)
		}
	}
	if slices.ContainsFunc(f.tree.Nodes, func(n client.TraceNode) bool { return n.Kind == client.TraceNodeHandler }) {
		return "was handled everywhere"
	}
	return "has no handler"
}

func handlerName(step *client.TraceNode) string {
	if subhealth.IsRouterConsumer(step.Name) {
		return "webhook endpoints"
	}
	if flow, ok := strings.CutPrefix(step.Name, "flow-"); ok {
		return "the flow " + flow
	}
	return step.Name
}

// errorOf returns the first line of the first step's error after a colon, or "".
func errorOf(steps []client.TraceNode) string {
	if len(steps) == 0 {
		return ""
	}
	text, _, _ := strings.Cut(errorgroup.Gist(cmp.Or(steps[0].Error, steps[0].ErrorCode)), "\n")
	if text == "" {
		return ""
	}
	return ": " + operate.Clip(text, 140)
}
