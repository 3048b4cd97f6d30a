package remote

import (
	"context"
	"time"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/retry"
	"jetmesh/internal/text/quantity"
)

const (
	copyPollInterval   = 250 * time.Millisecond
	copyReportInterval = 2 * time.Second
)

// missingCopies are the published events that a bulk action leaves out.
type missingCopies struct {
	events  int
	warning string
}

// awaitCopies has the relay copy the published events that a bulk action means, and returns those that it will not copy.
// The admin server ends the wait. The result is nil if the action does not wait for copies.
func (c *adminCall) awaitCopies(b *batch, bulk bulkFlags) (*missingCopies, error) {
	if !b.needsCopies || bulk.dryRun {
		return nil, nil
	}
	var reportedAt time.Time
	for cursor := ""; ; {
		answer, err := operate.Call(c.ctx, func(ctx context.Context) (client.BatchPreview, error) { return b.requestCopies(ctx, cursor) })
		if err != nil {
			return nil, err
		}
		p := &answer.Value
		cursor = p.CopyCursor
		if cursor == "" {
			return &missingCopies{p.WithoutCopy, p.Warning}, nil
		}
		if time.Since(reportedAt) >= copyReportInterval {
			reportedAt = time.Now()
			c.printHint("The relay is copying published events for the subscriber: %s to go.", quantity.Number(p.WithoutCopy))
		}
		if retry.Sleep(c.ctx, copyPollInterval) != nil {
			return nil, operate.Interrupted("interrupted, nothing was changed")
		}
	}
}

// replace gives a later answer the reason why the wait has ended. If the wait left nothing out, that answer's own warning
// stays: it is about events that were published meanwhile.
func (m *missingCopies) replace(events *int, warning *string) {
	if m != nil && m.warning != "" {
		*events, *warning = m.events, m.warning
	}
}

// err returns the error of an action that has done all else.
func (m *missingCopies) err() error {
	if m == nil || m.warning == "" {
		return nil
	}
	return operate.Partial("published events without a copy were left out")
}

func (c *adminCall) printNotes(prefix string, notes []string) {
	for _, note := range notes {
		c.printHint("%s", operate.Wrap(operate.Printable(prefix+note), 2, operate.Width(c.errs)))
	}
}
