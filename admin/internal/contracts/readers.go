package contracts

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/peers"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/mesh"
)

// checkReaders judges the file's new and changed readers, and those that it drops.
func (c *check) checkReaders(ctx context.Context) error {
	changes := append(c.compareReaders(), c.droppedReaders()...)
	flows := c.flowsToTry()
	if len(changes)+len(flows) == 0 {
		return nil
	}
	complete, err := c.tryEverywhere(ctx, changes, flows)
	if err != nil {
		return err
	}
	for _, ch := range changes {
		if ch.dropped {
			c.judgeDropped(ch)
		} else if len(ch.writers) == 0 && complete && ch.Unknown == "" {
			c.judgeWithoutWriter(ch)
		}
	}
	if c.out.Payloads > c.out.Waiting {
		c.noteLeftOut("the handled events between the newest and the oldest few of each type")
	}
	return nil
}

// droppedReaders returns the routes that the service's subscriptions handle today, and that the file has no handler for.
func (c *check) droppedReaders() (dropped []*change) {
	own := map[string]bool{}
	for _, r := range slices.Concat(c.file.Readers, c.base.Readers, c.pushed.Readers) {
		own[r.Subscription] = true
	}
	for _, eventType := range slices.Sorted(maps.Keys(c.state.consumers)) {
		for _, r := range c.state.readersOf(eventType) {
			if !own[r.Subscription] || r.Reply || isFlow(r.Consumer) { // a flow's handler takes any type
				continue
			}
			handles := func(o shape.Reader) bool {
				return o.Tap == r.Tap && (!r.Tap || o.Subscription == r.Subscription) && !o.Reply && o.Consumer == r.Consumer && (o.Type == r.Type || o.Type == mesh.AnyType)
			}
			shared := slices.ContainsFunc(c.state.services, func(s service) bool { return s.Service != c.file.Service && slices.ContainsFunc(s.Readers, handles) })
			switch {
			case shared || slices.ContainsFunc(c.file.Readers, handles) || slices.ContainsFunc(dropped, func(o *change) bool { return handles(o.Reader) }):
			case r.Tap && !slices.ContainsFunc(c.file.Readers, func(o shape.Reader) bool { return o.Subscription == r.Subscription }):
				// The whole tap is removed. That is safe, because nothing depends on a tap.
			case r.Tap && r.takes == nil && r.Unknown != "":
				// The tap's shapes are unknown, so it may never have handled this type.
			default:
				counted := shape.Reader{Type: r.Type, Consumer: r.Consumer, Subscription: r.Subscription, Tap: r.Tap, Ignores: true}
				dropped = append(dropped, &change{Reader: counted, dropped: true, writers: c.writersOf(counted)})
			}
		}
	}
	return dropped
}

func (c *check) judgeDropped(ch *change) {
	const drops = "would no longer handle this type, "
	reaches := func(w shape.Writer) bool { return w.Reaches(ch.Reader) }
	subscribed, everSubscribed := c.state.subscribed[route{ch.Consumer, ch.Type}]
	unsubscribed := everSubscribed && !subscribed
	retired := slices.ContainsFunc(slices.Concat(c.base.Writers, c.pushed.Writers), reaches) ||
		slices.ContainsFunc(c.state.services, func(s service) bool {
			return slices.ContainsFunc(s.retired, func(w shape.Writer) bool { return reaches(w) && s.since[w.Hash()].After(ch.tried.WrittenAt) })
		})
	switch {
	case subscribed && !ch.Tap: // a tap only watches the events of its owner's subscription
		c.addFinding(ch.Reader, shape.Breaks, drops+"to which it subscribes: first run `jetmesh topics unsubscribe %s %s`", ch.Consumer, ch.Type)
	case ch.tried.Waiting > 0:
		c.addFinding(ch.Reader, shape.Breaks, drops+"of which events still wait: %d", ch.tried.Waiting)
	case slices.ContainsFunc(ch.writers, func(w writer) bool { return w.Consumer != "" || !unsubscribed }):
		c.addFinding(ch.Reader, shape.Breaks, drops+"which is still written")
	case unsubscribed || retired:
	case !ch.tried.WrittenAt.IsZero():
		c.addFinding(ch.Reader, shape.Breaks, drops+"which was written in the last day")
	default:
		c.addFinding(ch.Reader, shape.CannotTell, drops+"and no pushed file shows that its writer has stopped")
	}
}

// judgeWithoutWriter judges a reader that has no known writer, so that stored payloads are the only evidence. It adds
// "cannot tell" if there was no payload to try, and for each new field that no payload has.
func (c *check) judgeWithoutWriter(ch *change) {
	const remedy = ": push the writer's file with `jetmesh contracts push`"
	if ch.tried.Payloads == 0 {
		c.addFinding(ch.Reader, shape.CannotTell, "has no known writer, and no stored payload to try"+remedy)
		return
	}
	for _, added := range addedFields(ch.Reader, ch.deployed) {
		field := added.Path
		said := slices.ContainsFunc(c.out.Findings, func(f client.ContractFinding) bool { return ch.has(f) && f.Field != "" && within(field, f.Field) })
		if !said && !slices.Contains(ch.tried.Seen, field) {
			c.add(ch.Reader, shape.Result{{Verdict: shape.CannotTell, Field: field, Reason: "reads " + quote(field) + ", which no tried payload has" + remedy}}, "")
		}
	}
}

func (ch *change) has(f client.ContractFinding) bool {
	return f.Subscription == ch.Subscription && f.Consumer == ch.Consumer && f.EventType == ch.Type
}

// tryEverywhere asks each outbox to try the readers on its own payloads, so that no payload leaves its outbox. It then
// tries the payloads that only NATS has. It reports whether every outbox has answered.
func (c *check) tryEverywhere(ctx context.Context, changes []*change, flows []shape.Reader) (complete bool, err error) {
	file, base := shape.File{Version: shape.FileVersion, Flows: flows}, shape.File{Version: shape.FileVersion}
	for _, ch := range changes {
		file.Readers = append(file.Readers, ch.Reader)
		base.Readers = append(base.Readers, ch.deployed...)
	}
	request := map[string]*shape.File{"file": &file}
	if len(base.Readers) > 0 {
		request["base"] = &base
	}
	body, err := json.Marshal(request)
	if err != nil {
		return false, err
	}
	answers, err := c.Peers.CallAllWithin(ctx, peers.Request{
		Method: http.MethodPost, Path: "/contracts/try", Header: http.Header{"Content-Type": {"application/json"}}, Body: body, ReadOnly: true,
	}, handler.TimeLeft(ctx)*3/4)
	if err != nil {
		return false, err
	}
	complete = true
	for _, a := range answers {
		var trial client.ContractTrial
		if o := decodeAnswer(a, &trial); !o.Answered {
			c.addUnansweredOutbox(o, "its stored payloads were not tried")
			complete = false
		}
		c.addTrial(changes, trial, a.Outbox.Name)
	}
	trial, err := c.tryStreams(ctx, file, base)
	c.addTrial(changes, trial, "")
	if err != nil {
		c.addCannotTell("not all payloads in NATS were tried: %s", problem.Message(err))
	}
	return complete, nil
}

func (c *check) addTrial(changes []*change, trial client.ContractTrial, outbox string) {
	c.out.Payloads += trial.Payloads
	c.out.Waiting += trial.Waiting
	for i, r := range trial.Readers[:min(len(trial.Readers), len(changes))] {
		sum := &changes[i].tried
		sum.Payloads += r.Payloads
		sum.Waiting += r.Waiting
		sum.Seen = append(sum.Seen, r.Seen...)
		if r.WrittenAt.After(sum.WrittenAt) {
			sum.WrittenAt = r.WrittenAt
		}
	}
	for _, f := range trial.History {
		f.Outbox = outbox
		switch {
		case slices.ContainsFunc(changes, func(ch *change) bool { return ch.mayGetHistory && ch.has(f) }):
			f.Detail += ", and the file does not tell whether it starts before these events"
		case c.state.resettable[f.Consumer] && c.state.subscribed[route{f.Consumer, f.EventType}],
			slices.ContainsFunc(changes, func(ch *change) bool { return ch.Reset && ch.has(f) }):
			f.Detail += ", and a reset of its read model would deliver these events again: keep reading their form"
		default:
			c.out.History = append(c.out.History, f)
			continue
		}
		f.Verdict = client.ContractCannotTell
		c.out.Findings = append(c.out.Findings, f)
	}
	for _, f := range trial.Findings {
		f.Outbox = outbox
		if i := slices.IndexFunc(changes, func(ch *change) bool { return ch.has(f) }); i >= 0 && f.Handled {
			c.addSampled(changes[i], f)
		} else {
			c.out.Findings = append(c.out.Findings, f)
		}
	}
}

// addSampled adds a finding about handled events that their outbox takes for the work of today's writer.
func (c *check) addSampled(ch *change, f client.ContractFinding) {
	replaced := c.replacedWriter(f.Outbox, ch)
	switch {
	case slices.ContainsFunc(ch.writers, func(w writer) bool { return w.subscription != "" }):
		// The writer is a flow or a participant, whose current shape is always known. So the event is only history.
		c.out.History = append(c.out.History, f)
		return
	case slices.ContainsFunc(ch.writers, func(w writer) bool { return w.service == "" }):
		// The writer is in the checked file, so this deploy may replace the code that wrote the event.
		f.Verdict = client.ContractCannotTell
	case replaced != "":
		f.Verdict = client.ContractCannotTell
		f.Detail += ", but service " + replaced + " has since been pushed to another outbox: push it to this one too"
	}
	c.out.Findings = append(c.out.Findings, f)
}
