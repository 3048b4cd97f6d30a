package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
)

// outboxFlag returns the value of --outbox.
func (c *adminCall) outboxFlag() string { return c.cmd.Flag("outbox").Value.String() }

// otherOutboxes returns the outboxes that a command would leave out, unless the user has chosen with --outbox.
func (c *adminCall) otherOutboxes() []client.OutboxInfo {
	if c.outboxFlag() != "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(withoutLink(c.ctx), consoleLookupTimeout)
	defer cancel()
	list, err := c.ListOutboxes(ctx)
	if e, ok := errors.AsType[*client.Error](err); ok && e.Status >= 500 {
		c.printHint("Other outboxes are not covered: %s.", operate.Printable(e.Detail))
		c.remark("otherOutboxesError", e.Detail)
	}
	return slices.DeleteFunc(list.Items, func(o client.OutboxInfo) bool { return o.Own })
}

func outboxNames(outboxes []client.OutboxInfo) (names []string) {
	for _, o := range outboxes {
		names = append(names, o.Name)
	}
	return names
}

// remarkOnOutboxes makes a JSON answer that covers one outbox name the others.
func (c *adminCall) remarkOnOutboxes() {
	if c.json {
		c.remarkOnLeftOut(outboxNames(c.otherOutboxes()))
	}
}

func (c *adminCall) remarkOnLeftOut(others []string) {
	if len(others) > 0 {
		c.remark("otherOutboxes", others)
	}
}

// askAllOutboxes makes the command's further requests cover all outboxes, if it prints text and the mesh has several.
// It reports whether they do. JSON keeps to one outbox, as scripts expect, and names the others.
func (c *adminCall) askAllOutboxes() bool {
	c.remarkOnOutboxes()
	if c.json || len(c.otherOutboxes()) == 0 {
		return c.outboxFlag() == client.AllOutboxes
	}
	c.ctx = client.WithOutbox(c.ctx, client.AllOutboxes)
	return true
}

// warnOfUnanswered names the outboxes that an answer lacks.
func (c *adminCall) warnOfUnanswered(asked []client.OutboxAnswer) {
	for _, o := range asked {
		if !o.Answered {
			text := fmt.Sprintf("Outbox %s did not answer: %s.", o.Name, strings.TrimSuffix(o.Detail, "."))
			c.printHint("%s", operate.Wrap(operate.Printable(text), 2, operate.Width(c.out)))
		}
	}
}

// hintAtOutboxes follows a list that can cover only one outbox, so that an empty one does not look like the whole mesh's.
// For JSON, call remarkOnOutboxes before the list.
func (c *adminCall) hintAtOutboxes() {
	const maxNamed = 5
	if c.json {
		return
	}
	others := c.otherOutboxes()
	if len(others) == 0 {
		return
	}
	choice := "NAME, as in `jetmesh relays`"
	if len(others) <= maxNamed {
		choice = strings.Join(outboxNames(others), " or ")
	}
	c.printHint("%s", operate.Wrap(operate.Printable("Other outboxes are not listed: give --outbox "+choice+"."), 2, operate.Width(c.errs)))
}

// search prints a list of all outboxes on a terminal. A pipe may feed an action in one outbox, so it gets this outbox's
// records, and stderr tells of the others. outboxOf returns a record's outbox.
func (l listing[Row]) search(c *adminCall, p paging, outboxOf func(Row) string) error {
	if c.outboxFlag() == client.AllOutboxes || c.terminal() && c.askAllOutboxes() {
		row := l.row
		l.header = slices.Insert(slices.Clone(l.header), 1, "OUTBOX")
		l.row = func(r Row) []any { return slices.Insert(row(r), 1, any(outboxOf(r))) }
		if l.piped != nil {
			l.piped = append(slices.Clone(l.piped), "OUTBOX")
		}
		return l.run(c, p)
	}
	if c.json {
		c.remarkOnOutboxes()
		return l.run(c, p)
	}
	row, listed := l.row, false
	l.row = func(r Row) []any {
		listed = true
		return row(r)
	}
	if err := l.run(c, p); err != nil || c.terminal() || len(c.otherOutboxes()) == 0 {
		return err
	}
	hint := "Other outboxes are not listed"
	if !listed && p.cursor == "" {
		everywhere := func(ctx context.Context, p paging) (any, error) {
			return l.fetch(client.WithOutbox(withoutLink(ctx), client.AllOutboxes), p)
		}
		_, page, err := fetchPage[Row](c, everywhere, p)
		if len(page.Items) > 0 {
			hint = "Outbox " + operate.Printable(outboxOf(page.Items[0])) + " has matching " + l.plural
		} else if err == nil {
			c.warnOfUnanswered(page.Asked)
			return nil
		}
	}
	c.printHint("%s. --outbox '*' lists the %s of all outboxes.", hint, l.plural)
	return nil
}
