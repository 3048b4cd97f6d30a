package trace

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"jetmesh/admin/internal/render"
	"jetmesh/saga/command"
)

// commands adds the compensation commands that match the traced id, and returns their number.
func (t *tracer) commands(ctx context.Context) (int, error) {
	if t.s.CommandView == nil {
		return 0, nil
	}
	found := map[string]command.Command{}
	for _, by := range t.selectors() {
		page, next, fresh, err := t.s.CommandView.List(by.commands(), maxCommands, "")
		if err != nil {
			return 0, err
		}
		if fresh.Stale {
			t.markIncomplete("the latest commands")
		}
		if next != "" {
			t.markIncomplete(fmt.Sprintf("commands beyond the latest %d", maxCommands))
		}
		for _, c := range page {
			found[c.ID] = c
		}
	}
	if t.mayBeRecord() {
		switch c, _, err := t.s.Commands.Get(ctx, t.id); {
		case err == nil:
			found[c.ID] = c
		case !errors.Is(err, command.ErrNotFound):
			if fatal := t.ignoreOutage(err, "the commands"); fatal != nil {
				return 0, fatal
			}
		}
	}
	list, err := t.withAttempts(ctx, found)
	if err != nil {
		return 0, err
	}
	if len(list) == 0 {
		return 0, nil
	}
	hidden := t.s.HiddenByOutbox(ctx).All
	for _, c := range list {
		t.addSubject(c.ID, "command", c.DecisionID, c.RetryCount > 0)
		var items []orderedItem
		add := func(step, attempt int, at time.Time, it traceItem) {
			it.At = at.UTC()
			it.CommandId = c.ID
			items = append(items, orderedItem{traceItem: it, position: [3]int{0, step, attempt}})
		}
		details := map[string]any{"consumer": c.Consumer, "commandType": c.Type, "status": c.Status, "retryCount": c.RetryCount, "traceId": c.TraceID}
		if c.DecidedBy != "" || c.Reason != "" {
			details["decidedBy"] = c.DecidedBy
			details["reason"] = c.Reason
		}
		if c.Status == command.StatusFailed && !c.NextRetryAt.IsZero() {
			details["nextRetryAt"] = c.NextRetryAt.UTC()
		}
		add(stepWritten, 0, c.CreatedAt, traceItem{Kind: "command", Status: command.StatusPending, Details: details,
			Summary: fmt.Sprintf("written: command %s of %s %s to %s", c.Type, c.AggregateType, c.AggregateID, c.Consumer)})
		for _, a := range render.Attempts(c.Attempts, c.RetryCount) {
			if a.OmittedBefore > 0 {
				add(stepAttempt, a.Attempt, a.StartedAt, omittedAttempts(&a, ""))
			}
			add(stepAttempt, a.Attempt, a.StartedAt, traceItem{Kind: "command-attempt", Status: a.Outcome,
				Details: map[string]any{"instance": a.Instance, "durationMs": a.DurationMs},
				Summary: fmt.Sprintf("attempt %d %s%s", a.Attempt, a.Outcome, errorSuffix(a.ErrorCode, hidden.Text(a.ErrorMessage)))})
		}
		if !c.SettledAt.IsZero() {
			it := traceItem{Kind: "settled", Status: c.Status, Summary: c.Status}
			if by := render.CommandMarkedBy(&c); by != "" {
				it.Details = map[string]any{"markedBy": by, displayText: "marked as handled by " + by}
			}
			add(stepSettled, 0, c.SettledAt, it)
		}
		t.add(items)
	}
	return len(list), nil
}

// withAttempts reads each command in full, because lists leave out the attempts.
func (t *tracer) withAttempts(ctx context.Context, found map[string]command.Command) ([]command.Command, error) {
	list := slices.Collect(maps.Values(found))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxConcurrency)
	for i := range list {
		g.Go(func() error {
			c, _, err := t.s.Commands.Get(ctx, list[i].ID)
			if err == nil {
				list[i] = c
			}
			if errors.Is(err, command.ErrNotFound) {
				return nil // the command has expired since it was listed
			}
			return err
		})
	}
	return list, t.ignoreOutage(g.Wait(), "attempts of commands")
}
