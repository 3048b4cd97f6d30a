package remote

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/quantity"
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

	missing *missingCopies
	err     error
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
	inEach(func(_ context.Context, p *outboxPart) (err error) {
		p.missing, err = c.awaitCopies(&b, bulk)
		return err
	})
	var sum client.BatchPreview
	inEach(func(ctx context.Context, p *outboxPart) error {
		preview, err := operate.Call(ctx, b.preview)
		if err == nil {
			p.Preview = &preview.Value
			p.missing.replace(&p.Preview.WithoutCopy, &p.Preview.Warning)
			c.printNotes(p.Outbox+": ", p.Preview.Notes)
			sum.Count += preview.Value.Count
			sum.RefusedCount += preview.Value.RefusedCount
			sum.Overtaken += preview.Value.Overtaken
			sum.Planned += preview.Value.Planned
			if warning := preview.Value.Warning; warning != "" {
				c.hintAtMissingCopies(preview.Value.WithoutCopy, p.Outbox+": "+warning)
			} else {
				sum.WithoutCopy += preview.Value.WithoutCopy
			}
			p.Preview.OtherOutboxes = nil
		}
		return err
	})
	c.hintAtPostponed(&sum)
	c.hintAtMissingCopies(sum.WithoutCopy, "")
	if bulk.dryRun {
		return c.printParts(k, v, parts)
	}
	if !bulk.yes && sum.Count > 0 {
		question := strings.TrimSuffix(batchQuestion(k, v, sum), "?") + " in all outboxes?"
		if err := c.confirmBatch(question, k, &b, sum.Overtaken); err != nil {
			return err
		}
	}
	inEach(func(ctx context.Context, p *outboxPart) error {
		if p.Preview.Count == 0 {
			return cmp.Or(b.startIfEmpty(ctx, p.Preview), allRefused(k, v, p.Preview.RefusedCount))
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
		return c.report(job.Value).Err()
	})
	err = c.printParts(k, v, parts)
	for i := range parts {
		err = cmp.Or(err, parts[i].missing.err())
	}
	return err
}

// printParts prints each outbox's result. It returns an error unless all have done their part.
func (c *adminCall) printParts(k resource, v verb, parts []outboxPart) error {
	for i := range parts {
		p := &parts[i]
		if p.err != nil {
			p.Error = p.err.Error()
		}
		if c.json {
			continue
		}
		if err := c.printPart(k, v, p); err != nil {
			return err
		}
	}
	if c.json {
		answer := struct {
			Items   []outboxPart `json:"items"`
			Warning string       `json:"warning,omitempty"`
		}{parts, c.warning}
		if err := settings.PrintJSON(c.out, answer); err != nil {
			return err
		}
	}
	return c.partsError(k, v, parts)
}

// printPart prints a line for an outbox, and the reasons for its refusals.
func (c *adminCall) printPart(k resource, v verb, p *outboxPart) error {
	say := func(text string) {
		fmt.Fprintln(c.out, operate.Wrap(operate.Printable(p.Outbox+": "+text), 2, operate.Width(c.out)))
	}
	switch {
	case p.Job != nil:
		report := c.report(*p.Job)
		say(fmt.Sprintf("job %s (%s): %s", report.Id, report.Outcome(), report.Counts()))
		return c.printJobRefusals(&report)
	case p.err != nil && p.refusedAll() == 0:
		say(p.Error)
		return nil
	}
	say(fmt.Sprintf("%s to %s, %s refused", quantity.Grouped(p.Preview.Count, k.noun), v.infinitive, quantity.Number(p.Preview.RefusedCount)))
	printOvertaken(c.out, k, p.Preview.Overtaken, overtakenFlagHint)
	return c.printPreviewRefusals(p.Preview)
}

// refusedAll returns the number of the outbox's records if it has refused every one, and otherwise 0.
func (p *outboxPart) refusedAll() int {
	switch {
	case p.Job != nil && p.Job.State == client.JobStateSucceeded && p.Job.Replayed == 0:
		return p.Job.RefusedCount
	case p.Job == nil && p.Preview != nil && p.Preview.Count == 0:
		return p.Preview.RefusedCount
	}
	return 0
}

// partsError gives the exit codes of an action in one outbox: 5 if every record was refused, 6 if a part was done.
func (c *adminCall) partsError(k resource, v verb, parts []outboxPart) error {
	var failed []string
	refused, onlyRefusals := 0, true
	for i := range parts {
		p := &parts[i]
		if p.err != nil {
			failed = append(failed, p.Outbox)
		}
		refused += p.refusedAll()
		if p.refusedAll() == 0 && (p.err != nil || p.Job != nil) {
			onlyRefusals = false
		}
	}
	changed := slices.ContainsFunc(parts, func(p outboxPart) bool { return p.Job != nil && p.Job.Replayed > 0 })
	broken := slices.IndexFunc(parts, func(p outboxPart) bool { return p.err != nil && p.refusedAll() == 0 })
	switch {
	case len(failed) == 0:
		return nil
	case onlyRefusals:
		return allRefused(k, v, refused)
	case broken >= 0 && (len(failed) == len(parts) && !changed || c.ctx.Err() != nil):
		return parts[broken].err
	}
	return operate.Partial("not finished in outbox " + strings.Join(failed, ", "))
}
