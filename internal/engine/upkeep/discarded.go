package upkeep

import (
	"context"
	"slices"

	"jetmesh/internal/jsx/natsconn"
	"jetmesh/mesh"
)

// SubtractDiscarded lowers the Total of taps' groups by the events whose dead letters an operator has discarded: their records
// stay failed, but nothing is left to replay. Dead letters are counted by subscription, consumer and type; among the groups
// that share these, the oldest are taken to be the discarded ones.
func SubtractDiscarded(ctx context.Context, m *mesh.Mesh, v *mesh.View, groups []*mesh.FailureGroup) error {
	kinds := map[mesh.DeadFilter][]*mesh.FailureGroup{}
	for _, g := range groups {
		if g.Status == mesh.RecordFailed && g.Total > g.Retryable && v.IsTap(g.Subscription) {
			kind := mesh.DeadFilter{Subscription: g.Subscription, Consumer: g.Consumer, Type: g.EventType}
			kinds[kind] = append(kinds[kind], g)
		}
	}
	if len(kinds) == 0 {
		return nil
	}
	info, err := natsconn.Of(m.JetStream()).CountSubjects(ctx, m.Names.DeadStream(), m.Names.DeadSubject("*", "*", ">"))
	if err != nil {
		return err
	}
	if limit := info.Config.MaxBytes; info.State.LastSeq == 0 || limit > 0 && int64(info.State.Bytes)+m.Conn().MaxPayload() > limit {
		return nil // a missing letter may never have been stored
	}
	names := newLineages(m)
	for kind, list := range kinds {
		missing := -int(info.State.Subjects[m.Names.DeadSubject(kind.Subscription, kind.Consumer, kind.Type)])
		for _, g := range list {
			missing += g.Total - g.Retryable
		}
		if missing <= 0 {
			continue
		}
		past, err := names.of(ctx, kind.Subscription)
		if err != nil {
			return err
		}
		for _, name := range past.former {
			missing -= int(info.State.Subjects[m.Names.DeadSubject(name, kind.Consumer, kind.Type)])
		}
		slices.SortFunc(list, func(a, b *mesh.FailureGroup) int { return a.LastSeenAt.Compare(b.LastSeenAt) })
		for _, g := range list {
			n := min(max(missing, 0), g.Total-g.Retryable)
			g.Total, missing = g.Total-n, missing-n
		}
	}
	return nil
}
