package remote

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
)

// An outboxFinder returns the names of the outboxes that have a record. ctx asks all outboxes.
type outboxFinder func(ctx context.Context, c *client.Client, id string, others []client.OutboxInfo) ([]string, error)

// outboxFinders has a finder for the command of each record that lives in one outbox.
var outboxFinders = map[string]outboxFinder{
	"events":    findEvent,
	"scheduled": findEvent,
	"recurring": findRecurringEvent,
	"published": findPublishedEvent,
	"sagas": func(ctx context.Context, c *client.Client, id string, _ []client.OutboxInfo) ([]string, error) {
		found, err := getSagaOrFlow(c, ctx, id)
		if flow, ok := found.(client.FlowDetail); ok {
			return []string{flow.Outbox}, nil
		}
		return []string{found.(client.SagaDetail).Outbox}, err
	},
}

func findEvent(ctx context.Context, c *client.Client, id string, _ []client.OutboxInfo) ([]string, error) {
	e, err := c.GetEvent(ctx, id)
	return []string{e.Outbox}, err
}

func findPublishedEvent(ctx context.Context, c *client.Client, id string, _ []client.OutboxInfo) ([]string, error) {
	e, err := c.GetPublishedEvent(ctx, id)
	return []string{e.Outbox}, err
}

func findWrittenOrPublishedEvent(ctx context.Context, c *client.Client, id string, others []client.OutboxInfo) ([]string, error) {
	found, err := findEvent(ctx, c, id, others)
	if err == nil {
		return found, nil
	}
	found, failed := findPublishedEvent(ctx, c, id, others)
	if isNotFound(failed) { // the first error may name an outbox that did not answer
		return nil, err
	}
	return found, failed
}

// findRecurringEvent asks each outbox, because several may use one name.
func findRecurringEvent(ctx context.Context, c *client.Client, name string, others []client.OutboxInfo) (found []string, failed error) {
	for _, o := range others {
		_, err := c.GetRecurringEvent(client.WithOutbox(ctx, o.Name), name)
		switch {
		case err == nil:
			found = append(found, o.Name)
		case failed == nil || isNotFound(failed): // an outbox that did not answer matters more
			failed = err
		}
	}
	if len(found) > 0 && (failed == nil || isNotFound(failed)) {
		return found, nil
	}
	return nil, failed
}

func isNotFound(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Code == client.CodeNotFound
}

// unsearched replaces the error for a missing record if an outbox did not answer. A script must not conclude that the
// record does not exist.
func unsearched(missing *operate.Error, advice string) *operate.Error {
	e := operate.Unreachable("not in this outbox")
	e.Target = missing.Target
	e.Advice = advice
	return e
}

// inItsOutbox calls do for a record. If this outbox lacks the record and one other has it, do runs again in that outbox.
func (c *adminCall) inItsOutbox(k resource, id string, do func() error) error {
	return c.inFoundOutbox(k, outboxFinders[k.command], id, do)
}

// inFoundOutbox is inItsOutbox with a finder of the caller's choice.
func (c *adminCall) inFoundOutbox(k resource, find outboxFinder, id string, do func() error) error {
	err := do()
	missing, ok := errors.AsType[*operate.Error](err)
	if !ok || missing.Exit != operate.ExitNotFound || find == nil {
		return err
	}
	others := c.otherOutboxes()
	if len(others) == 0 {
		return err
	}
	found, failed := find(client.WithOutbox(withoutLink(c.ctx), client.AllOutboxes), c.Client, id, others)
	unanswered, ok := errors.AsType[*client.Error](failed)
	advised := *missing
	switch {
	case isNotFound(failed):
		advised.Advice = "No other outbox has it."
	case ok && len(unanswered.Subscribers) > 0: // it is another team's
		_, err := operate.Call(c.ctx, func(context.Context) (any, error) { return nil, failed })
		return operate.WithTarget(k.noun+" "+id, err)
	case ok:
		advised.Advice = "Another outbox may have it: " + strings.TrimSuffix(unanswered.Detail, ".") + "."
		if unanswered.Code == client.CodeUnavailable || unanswered.Code == client.CodeTimeout {
			return unsearched(missing, advised.Advice)
		}
	case failed != nil:
		return err
	case len(found) > 1:
		advised.Advice = fmt.Sprintf("%d other outboxes have it: give --outbox %s.", len(found), strings.Join(found, " or "))
	case c.cmd.Name() == "rm": // a repeated command must not remove another record of that name
		advised.Advice = fmt.Sprintf("Outbox %s has one of that name: give --outbox %[1]s.", found[0])
	default:
		c.printHint("The %s is in outbox %s.", k.noun, operate.Printable(found[0]))
		c.remark("outbox", found[0])
		defer delete(c.remarks, "outbox")
		defer func(ctx context.Context) { c.ctx = ctx }(c.ctx)
		c.ctx = client.WithOutbox(c.ctx, found[0])
		return operate.WithTarget(fmt.Sprintf("%s %s in outbox %s", k.noun, id, found[0]), do())
	}
	return &advised
}
