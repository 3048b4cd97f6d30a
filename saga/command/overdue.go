package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/streamread"
)

const (
	overdueAfter = 5 * time.Minute
	// hintBudget is how many hints [Commands.Overdue] looks at. All consumers and types share it.
	hintBudget = 200
)

// An OverdueGroup describes unfinished commands of one consumer and type; see [View.Overdue] and [View.Failing].
type OverdueGroup struct {
	Total  int       // 0 from [Commands], which does not count
	Since  time.Time // when Sample became due, or first failed
	Sample Command
}

// A trouble returns since when a command has had it, or zero.
type trouble func(c *Command, now time.Time) time.Time

func (c *Command) overdueSince(now time.Time) time.Time {
	if due := c.dueAt(); now.Sub(due) > overdueAfter {
		return due
	}
	return time.Time{}
}

// Overdue groups, by consumer and type, the commands that have been due for over 5 minutes: no executor has their
// handler, or the executors are behind. Each sample is the one that has been due longest, without its payload.
func (v *View) Overdue() []OverdueGroup { return v.groupOpen((*Command).overdueSince) }

func (v *View) groupOpen(troubledSince trouble) []OverdueGroup {
	now := now(v.store.m)
	v.mu.RLock()
	defer v.mu.RUnlock()
	l := v.mirror.Data()
	groups := map[[2]string]OverdueGroup{}
	for id := range l.open {
		c := l.byID[id]
		since := troubledSince(&c.Command, now)
		if since.IsZero() {
			continue
		}
		key := [2]string{c.Consumer, c.Type}
		g := groups[key]
		g.Total++
		if g.Total == 1 || since.Before(g.Since) {
			g.Since = since
			g.Sample = c.Command
		}
		groups[key] = g
	}
	return slices.SortedFunc(maps.Values(groups), func(a, b OverdueGroup) int {
		return cmp.Or(cmp.Compare(a.Sample.Consumer, b.Sample.Consumer), cmp.Compare(a.Sample.Type, b.Sample.Type))
	})
}

// Overdue is [View.Overdue] for a program that has no view. It samples the hints that no executor has acked, so it
// misses a command without a hint, such as a delayed one whose consumer never had an executor. It needs the NATS
// permissions of the role admin.
func (c Commands) Overdue(ctx context.Context) ([]OverdueGroup, error) {
	return c.sampleOpen(ctx, (*Command).overdueSince)
}

func (c Commands) sampleOpen(ctx context.Context, troubledSince trouble) ([]OverdueGroup, error) {
	hints, err := c.Mesh.Open(ctx, c.Mesh.Names.CommandsStream())
	if err != nil {
		return nil, err
	}
	info, err := hints.Info(ctx, jetstream.WithSubjectFilter(">"))
	if err != nil {
		return nil, fmt.Errorf("command: count hints: %w", err)
	}
	counts := info.State.Subjects
	var groups []OverdueGroup
	for _, subject := range slices.Sorted(maps.Keys(counts)) {
		budget := uint64(max(hintBudget/len(counts), 2))
		cmd, err := store{c.Mesh}.findTroubled(ctx, hints, subject, counts[subject], budget, troubledSince)
		if err != nil {
			return groups, fmt.Errorf("command: sample unfinished commands: %w", err)
		}
		if cmd != nil {
			groups = append(groups, OverdueGroup{Since: troubledSince(cmd, now(c.Mesh)), Sample: *cmd})
		}
	}
	return groups, nil
}

// findTroubled returns a troubled command that one of a subject's count hints names, or nil. Without an executor, hints
// outlive the commands that an operator settles. So it spreads its budget from the first hint to the last.
func (s store) findTroubled(ctx context.Context, hints jetstream.Stream, subject string, count, budget uint64, troubledSince trouble) (*Command, error) {
	last, err := hints.GetLastMsgForSubject(ctx, subject)
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for from, left := uint64(1), budget; left > 0; left-- {
		hint, err := streamread.First(ctx, hints, subject, from)
		if hint == nil || err != nil {
			return nil, err
		}
		cmd, _, err := s.get(ctx, string(hint.Data))
		if err != nil && !errors.Is(err, ErrNotFound) {
			return nil, err
		}
		if !troubledSince(&cmd, now(s.m)).IsZero() {
			return &cmd, nil
		}
		if hint.Sequence >= last.Sequence {
			break
		}
		from = hint.Sequence + 1
		if count > budget && left > 1 {
			from += (last.Sequence - from) / (left - 1)
		}
	}
	return nil, nil
}
