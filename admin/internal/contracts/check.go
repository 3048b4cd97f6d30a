package contracts

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/mesh"
)

// CheckContracts checks whether a contracts file is safe to deploy. It compares the file's writers with the mesh's
// readers. It compares the file's new and changed readers with the known writers and with stored payloads.
func (h *Handlers) CheckContracts(ctx context.Context, r handler.In[handler.None, client.ContractCheckRequest]) (_ handler.Out, err error) {
	c := check{Handlers: h}
	if c.file, err = parseFile("file", r.Body.File); err != nil {
		return handler.Out{}, err
	}
	if c.base, err = parseBase(r.Body.Base); err != nil {
		return handler.Out{}, err
	}
	if c.base.Version > 0 && c.base.Service != c.file.Service {
		return handler.Out{}, &mesh.FieldError{Field: "base",
			Reason: fmt.Sprintf("belongs to the service %.80q, not %.80q: give the deployed file of the same service, or none", c.base.Service, c.file.Service)}
	}
	if c.state, err = readState(ctx, h.Deps); err != nil {
		return handler.Out{}, err
	}
	if err := c.addEvidence(ctx); err != nil {
		return handler.Out{}, err
	}
	c.findDeployed()
	c.checkWriters()
	c.checkSwitchToTopics()
	c.checkUnsubscribedReaders()
	if err := c.checkLateHistory(ctx); err != nil {
		return handler.Out{}, err
	}
	if err := c.checkReaders(ctx); err != nil {
		return handler.Out{}, err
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

// parseBase parses the optional base file. It returns the zero value if the request has none.
func parseBase(data []byte) (shape.File, error) {
	if len(data) == 0 || string(data) == "null" {
		return shape.File{}, nil
	}
	return parseFile("base", data)
}

type check struct {
	*Handlers
	state *state
	// file is the version to check. base is the deployed version as the caller gave it, and pushed is the service's
	// most recently pushed file. base and pushed have Version 0 if they are unknown.
	file, base, pushed shape.File
	replaced           []service // the pushed files of which another outbox has a newer, different version
	storeLostAt        time.Time // when NATS lost its store, if within restartWindowAfterStoreLoss
	out                client.ContractCheck
}

func (c *check) findDeployed() {
	for _, s := range c.state.services {
		if s.Service == c.file.Service {
			c.pushed = s.File
		}
	}
	if file := string(c.file.Encode()); string(c.base.Encode()) == file && string(c.pushed.Encode()) != file {
		c.base = shape.File{}
		c.noteLeftOut("the base, which is the file itself, and so does not show what is deployed")
	}
}

func (c *check) noteLeftOut(what string) { c.out.LeftOut = append(c.out.LeftOut, what) }

func (c *check) add(r shape.Reader, found shape.Result, suffix string) {
	for _, f := range found {
		finding := findingOf(r, f)
		finding.Detail += suffix
		c.out.Findings = append(c.out.Findings, finding)
	}
}

// addFinding adds a finding about a reader. The formatted reason continues a sentence that begins with the reader's
// name.
func (c *check) addFinding(r shape.Reader, v shape.Verdict, format string, args ...any) {
	c.add(r, shape.Result{{Verdict: v, Reason: fmt.Sprintf(format, args...)}}, "")
}

// doubted turns findings into "cannot tell", and appends why.
func doubted(found shape.Result, why string) shape.Result {
	for i := range found {
		found[i].Verdict = shape.CannotTell
		found[i].Reason += why
	}
	return found
}

func findingOf(r shape.Reader, f shape.Finding) client.ContractFinding {
	subject := r.Type
	switch {
	case r.Reply:
		subject = "the reply to " + r.Type
	case r.Type == shape.FlowData:
		subject = "the data of open flows"
	case r.Type == flowSteps:
		subject = "open flows"
	}
	return client.ContractFinding{
		Verdict: client.ContractVerdict(f.Verdict), EventType: r.Type, Subscription: r.Subscription, Consumer: r.Consumer, Field: f.Field,
		Detail: fmt.Sprintf("%s: %s %s", subject, r.Subscription, f.Reason),
	}
}

// addUnansweredOutbox adds a "cannot tell" finding for an outbox that did not answer.
func (c *check) addUnansweredOutbox(o client.OutboxAnswer, consequence string) {
	c.out.Findings = append(c.out.Findings, client.ContractFinding{
		Verdict: client.ContractCannotTell, Outbox: o.Name,
		Detail: fmt.Sprintf("outbox %s: %s: %s", o.Name, consequence, cmp.Or(o.Detail, string(o.Reason))),
	})
}

func (c *check) result() client.ContractCheck {
	order := func(a, b client.ContractFinding) int {
		return cmp.Or(cmp.Compare(a.Verdict, b.Verdict), cmp.Compare(a.Detail, b.Detail), cmp.Compare(a.Consumer, b.Consumer), cmp.Compare(a.Outbox, b.Outbox))
	}
	out := c.out
	for _, list := range []*[]client.ContractFinding{&out.Findings, &out.History, &out.Existing, &out.Warnings} {
		slices.SortStableFunc(*list, order) // "breaks" sorts before "cannot_tell"
		*list = slices.CompactFunc(*list, func(a, b client.ContractFinding) bool { return order(a, b) == 0 && a.Handled == b.Handled })
	}
	if len(out.Findings) == 0 {
		out.Verdict = client.ContractSafe
		out.Findings = []client.ContractFinding{}
	} else {
		out.Verdict = out.Findings[0].Verdict
	}
	return out
}
