package contracts

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/peers"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/mesh"
)

// CheckContracts compares a file's writers with the mesh's readers, and tries its changed readers on stored payloads.
func (h *Handlers) CheckContracts(ctx context.Context, r handler.In[handler.None, client.ContractCheckRequest]) (handler.Out, error) {
	file, err := parseFile("file", r.Body.File)
	if err != nil {
		return handler.Out{}, err
	}
	var base shape.File
	if len(r.Body.Base) > 0 && string(r.Body.Base) != "null" {
		if base, err = parseFile("base", r.Body.Base); err != nil {
			return handler.Out{}, err
		}
	}
	s, err := readState(ctx, h.Deps)
	if err != nil {
		return handler.Out{}, err
	}
	c := check{ContractCheck: client.ContractCheck{Writers: len(file.Writers), Findings: []client.ContractFinding{}}, state: s}
	c.compareWriters(file.Writers, base.Writers)
	c.compareDropped(file, base)
	if changed := c.compareReaders(file); len(changed)+len(file.Flows) > 0 {
		if err := c.tryEverywhere(ctx, h.Peers, shape.File{Version: shape.FileVersion, Readers: changed, Flows: file.Flows}); err != nil {
			return handler.Out{}, err
		}
	}
	return handler.Out{Body: c.result()}, nil
}

func parseFile(field string, data []byte) (shape.File, error) {
	f, err := shape.ParseFile(data)
	if err != nil {
		return f, &mesh.FieldError{Field: field, Reason: "cannot be read: " + err.Error()}
	}
	return f, nil
}

type check struct {
	client.ContractCheck
	state *state
}

func (c *check) add(r shape.Reader, found shape.Result, suffix string) {
	for _, f := range found {
		finding := findingOf(r, f)
		finding.Detail += suffix
		c.Findings = append(c.Findings, finding)
	}
}

func findingOf(r shape.Reader, f shape.Finding) client.ContractFinding {
	subject := r.Type
	switch {
	case r.Reply:
		subject = "the reply to " + r.Type
	case r.Type == shape.FlowData:
		subject = "the data of open flows"
	}
	return client.ContractFinding{
		Verdict: client.ContractVerdict(f.Verdict), EventType: r.Type, Subscription: r.Subscription, Consumer: r.Consumer, Field: f.Field,
		Detail: fmt.Sprintf("%s: %s %s", subject, r.Subscription, f.Reason),
	}
}

// addSilent reports an outbox that did not answer.
func (c *check) addSilent(o client.OutboxAnswer, consequence string) {
	c.Findings = append(c.Findings, client.ContractFinding{
		Verdict: client.ContractCannotTell, Outbox: o.Name,
		Detail: fmt.Sprintf("outbox %s: %s: %s", o.Name, consequence, cmp.Or(o.Detail, string(o.Reason))),
	})
}

func (c *check) compareWriters(writers, base []shape.Writer) {
	before := map[string][]shape.Writer{}
	for _, w := range base {
		before[w.Type] = append(before[w.Type], w)
	}
	anyConsumer := false
	for _, w := range writers {
		if anyConsumer = anyConsumer || w.Consumer == ""; w.Consumer != "" {
			c.state.addRoute(w.Consumer, w.Type)
		}
		var old shape.Writer
		if i := slices.IndexFunc(before[w.Type], func(o shape.Writer) bool { return o.Consumer == w.Consumer && o.Reply == w.Reply }); i >= 0 {
			old = before[w.Type][i]
		}
		for _, r := range c.state.readersOf(w.Type) {
			if w.Reaches(r.Reader) {
				c.Readers++
				c.add(r.Reader, shape.CompareChange(old, w, r.Reader), "")
			}
		}
		if w.Reply {
			for subscription, reason := range c.state.blindFlows {
				r := shape.Reader{Type: w.Type, Consumer: w.Consumer, Reply: true, Subscription: subscription, Unknown: reason}
				c.add(r, shape.Compare(w, r), "")
			}
		}
	}
	if !anyConsumer {
		return
	}
	for _, o := range c.state.outboxes {
		if slices.Contains(c.state.truncated, o.Name) {
			o.Answered, o.Detail = false, "it has too many kinds of events to list them"
		}
		if !o.Answered {
			c.addSilent(o, "the consumers that it writes for are unknown")
		}
	}
}

// compareDropped reports the readers of types that the deployed version writes, and the new one does not.
func (c *check) compareDropped(file, base shape.File) {
	for _, old := range base.Writers {
		for _, r := range c.state.readersOf(old.Type) {
			same := func(o shape.Reader) bool {
				return o.Subscription == r.Subscription && o.Type == r.Type && o.Consumer == r.Consumer
			}
			switch {
			case !old.Reaches(r.Reader) || slices.ContainsFunc(file.Writers, func(w shape.Writer) bool { return w.Reaches(r.Reader) }):
			case slices.ContainsFunc(base.Readers, same) && !slices.ContainsFunc(file.Readers, same): // it leaves with its writer
			case r.Unknown != "":
				c.add(r.Reader, shape.Compare(old, r.Reader), "")
			default:
				c.add(r.Reader, shape.Result{{Verdict: shape.Breaks, Reason: "handles this type, which would no longer be written"}}, "")
			}
		}
	}
}

// compareReaders compares the file's new and changed readers with its own writers, and with those that other services
// have stored. It returns the readers to try on payloads.
func (c *check) compareReaders(file shape.File) (try []shape.Reader) {
	own := map[string]bool{}
	for _, r := range file.Readers {
		own[r.Subscription] = true
	}
	for _, r := range file.Readers {
		mine := reader{Reader: r}
		if !r.Shape.IsZero() {
			mine.hash = r.Shape.Hash()
		}
		stored := c.state.readers[r.Type]
		if r.Type == mesh.AnyType {
			stored = c.state.anyType[r.Consumer]
		}
		if slices.ContainsFunc(stored, func(o reader) bool { return o.identity() == mine.identity() }) {
			continue
		}
		c.ChangedReaders++
		if r.Unknown != "" || r.Shape.IsZero() {
			c.add(r, shape.Try(r, nil), "")
			continue
		}
		if r.Type == mesh.AnyType {
			c.add(r, shape.Result{{Verdict: shape.CannotTell, Reason: "handles all types, so no stored payloads were tried"}}, "")
			continue
		}
		for _, w := range file.Writers {
			if w.Reaches(r) {
				c.add(r, shape.Compare(w, r), "")
			}
		}
		for _, w := range c.state.writers[r.Type] {
			if !own[w.subscription] && w.Reaches(r) {
				c.add(r, shape.Compare(w.Writer, r), " by "+w.subscription)
			}
		}
		if !r.Reply {
			try = append(try, r)
		}
	}
	return try
}

// tryEverywhere has each outbox try the readers on its own payloads, so that no payload travels.
func (c *check) tryEverywhere(ctx context.Context, p *peers.Peers, file shape.File) error {
	body, err := json.Marshal(map[string]shape.File{"file": file})
	if err != nil {
		return err
	}
	answers, err := p.CallAllWithin(ctx, peers.Request{
		Method: http.MethodPost, Path: "/contracts/try", Header: http.Header{"Content-Type": {"application/json"}}, Body: body, ReadOnly: true,
	}, handler.TimeLeft(ctx)*3/4)
	for _, a := range answers {
		var trial client.ContractTrial
		if o := summary(a, &trial); !o.Answered {
			c.addSilent(o, "its stored payloads were not tried")
			continue
		}
		c.Payloads += trial.Payloads
		for _, f := range trial.Findings {
			f.Outbox = a.Outbox.Name
			c.Findings = append(c.Findings, f)
		}
	}
	return err
}

func (c *check) result() client.ContractCheck {
	order := func(a, b client.ContractFinding) int {
		return cmp.Or(cmp.Compare(a.Verdict, b.Verdict), cmp.Compare(a.Detail, b.Detail), cmp.Compare(a.Consumer, b.Consumer), cmp.Compare(a.Outbox, b.Outbox))
	}
	slices.SortFunc(c.Findings, order) // "breaks" sorts before "cannot_tell"
	c.Findings = slices.CompactFunc(c.Findings, func(a, b client.ContractFinding) bool { return order(a, b) == 0 })
	if c.Verdict = client.ContractSafe; len(c.Findings) > 0 {
		c.Verdict = c.Findings[0].Verdict
	}
	return c.ContractCheck
}
