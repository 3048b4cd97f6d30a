package mesh

import (
	"context"
	"fmt"
	"slices"

	"github.com/nats-io/nats.go/jetstream"
)

// SubtractDiscarded lowers the Total of taps' groups by the events whose dead letters an operator has discarded: their records
// stay failed, but nothing is left to replay. Dead letters are counted by subscription, consumer and type; among the groups
// that share these, the oldest are taken to be the discarded ones.
func (v *View) SubtractDiscarded(ctx context.Context, groups []*FailureGroup) error {
	kinds := map[DeadFilter][]*FailureGroup{}
	for _, g := range groups {
		if g.Status == RecordFailed && g.Total > g.Retryable && v.IsTap(g.Subscription) {
			kind := DeadFilter{g.Subscription, g.Consumer, g.EventType}
			kinds[kind] = append(kinds[kind], g)
		}
	}
	if len(kinds) == 0 {
		return nil
	}
	stream, err := v.m.js.Stream(ctx, v.m.Names.DeadStream())
	if err != nil {
		return fmt.Errorf("mesh: open stream %s: %w", v.m.Names.DeadStream(), err)
	}
	info, err := stream.Info(ctx, jetstream.WithSubjectFilter(v.m.Names.DeadSubject("*", "*", ">")))
	if err != nil {
		return fmt.Errorf("mesh: count dead letters: %w", err)
	}
	if limit := info.Config.MaxBytes; info.State.LastSeq == 0 || limit > 0 && int64(info.State.Bytes)+v.m.nc.MaxPayload() > limit {
		return nil // a missing letter may never have been stored
	}
	for kind, list := range kinds {
		missing := -int(info.State.Subjects[v.m.Names.DeadSubject(kind.Subscription, kind.Consumer, kind.Type)])
		for _, g := range list {
			missing += g.Total - g.Retryable
		}
		if missing <= 0 {
			continue
		}
		former, err := v.m.formerNames(ctx, kind.Subscription)
		if err != nil {
			return err
		}
		for _, name := range former {
			missing -= int(info.State.Subjects[v.m.Names.DeadSubject(name, kind.Consumer, kind.Type)])
		}
		slices.SortFunc(list, func(a, b *FailureGroup) int { return a.LastSeenAt.Compare(b.LastSeenAt) })
		for _, g := range list {
			n := min(max(missing, 0), g.Total-g.Retryable)
			g.Total, missing = g.Total-n, missing-n
		}
	}
	return nil
}
