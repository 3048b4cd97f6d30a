package remote

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
)

// hintAtLeftOut names the outboxes that a bulk action has not covered.
func (c *adminCall) hintAtLeftOut(others []string) {
	if len(others) > 0 {
		text := "Other outboxes are not covered: " + strings.Join(others, ", ") + ". Give a filter and --all-outboxes for that."
		c.printHint("%s", operate.Wrap(operate.Printable(text), 2, operate.Width(c.errs)))
	}
}

// An outboxPart is one outbox's share of a bulk action. It is also what -o json prints.
type outboxPart struct {
	Outbox  string               `json:"outbox"`
	Preview *client.BatchPreview `json:"preview,omitempty"`
	Job     *client.Job          `json:"job,omitempty"`
	Error   string               `json:"error,omitempty"`

	err error
}

// runBatchEverywhere is runBatch with a job in each outbox that has matching events. An outbox that fails stops no other.
func (c *adminCall) runBatchEverywhere(k resource, v verb, b batch, bulk bulkFlags, key string, keyGiven bool) error {
	list, err := operate.Call(withoutLink(c.ctx), c.ListOutboxes)
	if err != nil {
		return err
	}
	parts := make([]outboxPart, len(list.Value.Items))
	inEach := func(do func(ctx context.Context, p *outboxPart) error) {
		defer func(ctx context.Context) { c.ctx = ctx }(c.ctx)
		base := withoutLink(c.ctx)
		for i, o := range list.Value.Items {
			if p := &parts[i]; p.err == nil {
				p.Outbox = o.Name
				c.ctx = client.WithOutbox(base, o.Name)
				p.err = do(c.ctx, p)
			}
		}
	}
	var sum client.BatchPreview
	inEach(func(ctx context.Context, p *outboxPart) error {
		preview, err := operate.Call(ctx, b.preview)
		if err == nil {
			p.Preview = &preview.Value
			sum.Count = sum.Count + preview.Value.Count
			sum.RefusedCount = sum.RefusedCount + refusedCount(preview.Value)
			p.Preview.OtherOutboxes = nil
		}
		return err
	})
	if bulk.dryRun || sum.Count == 0 {
		return c.printParts(k, v, parts)
	}
	if !bulk.yes {
		if err := c.confirm(strings.TrimSuffix(batchQuestion(k, v, sum), "?") + " in all outboxes?"); err != nil {
			return err
		}
	}
	inEach(func(ctx context.Context, p *outboxPart) error {
		if p.Preview.Count == 0 {
			return nil
		}
		previewID := p.Preview.Preview
		if keyGiven {
			previewID = ""
		}
		job, err := operate.Call(ctx, func(ctx context.Context) (client.Job, error) { return b.start(ctx, key+"/"+p.Outbox, previewID) })
		if err == nil {
			p.Job = &job.Value
			job.Value.OtherOutboxes = nil
		}
		return err
	})
	inEach(func(_ context.Context, p *outboxPart) error {
		if p.Job == nil || bulk.detach {
			return nil
		}
		job, err := c.followJob(p.Job.Id)
		if err != nil {
			return err
		}
		p.Job = &job.Value
		return operate.JobError(job.Value)
	})
	return c.printParts(k, v, parts)
}

// printParts prints a line for each outbox. It returns an error unless all have done their part.
func (c *adminCall) printParts(k resource, v verb, parts []outboxPart) error {
	var failed []string
	for i, p := range parts {
		var text string
		switch {
		case p.Job != nil:
			text = fmt.Sprintf("job %s (%s): %s", p.Job.Id, operate.JobState(*p.Job), operate.JobCounts(*p.Job))
		case p.err != nil:
			text = p.err.Error()
		default:
			text = fmt.Sprintf("%s to %s, %s refused", operate.Count(p.Preview.Count, k.noun, k.noun+"s"), v.infinitive, operate.Number(refusedCount(*p.Preview)))
		}
		if p.err != nil {
			parts[i].Error = p.err.Error()
			failed = append(failed, p.Outbox)
		}
		if !c.json {
			fmt.Fprintln(c.out, operate.Wrap(operate.Printable(p.Outbox+": "+text), 2, operate.Width(c.out)))
		}
	}
	if c.json {
		if err := settings.PrintJSON(c.out, map[string]any{"items": parts}); err != nil {
			return err
		}
	}
	switch {
	case len(failed) == 0:
		return nil
	case len(failed) == len(parts), c.ctx.Err() != nil:
		return parts[slices.IndexFunc(parts, func(p outboxPart) bool { return p.err != nil })].err
	}
	return operate.Partial("not finished in outbox " + strings.Join(failed, ", "))
}
