package upkeep

import (
	"context"
	"slices"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/view"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/mesh"
)

// SubtractDiscarded lowers the Total of each webhook queue's failure groups by the number of dead letters that were
// deleted without [Discard]. The records of those events stay failed, but nothing is left
// to replay. Dead letters can only be counted by subscription, consumer and type, so among groups that share all three,
// the oldest groups are assumed to be the discarded ones.
func SubtractDiscarded(ctx context.Context, m *mesh.Mesh, v *view.View, groups []*view.FailureGroup) error {
	kinds := map[meshtype.DeadFilter][]*view.FailureGroup{}
	for _, g := range groups {
		if g.Status == meshtype.RecordFailed && g.Total > g.Retryable && v.IsQueue(g.Subscription) {
			kind := meshtype.DeadFilter{Subscription: g.Subscription, Consumer: g.Consumer, Type: g.EventType}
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
		return nil // the stream is new or full, so a missing dead letter may never have been stored
	}
	names := newSubscriptionHistories(m)
	for kind, list := range kinds {
		missing := -int(info.State.Subjects[m.Names.DeadSubject(kind.Subscription, kind.Consumer, kind.Type)])
		for _, g := range list {
			missing += g.Total - g.Retryable
		}
		if missing <= 0 {
			continue
		}
		past, err := names.lookup(ctx, kind.Subscription)
		if err != nil {
			return err
		}
		for _, name := range past.formerNames {
			missing -= int(info.State.Subjects[m.Names.DeadSubject(name, kind.Consumer, kind.Type)])
		}
		slices.SortFunc(list, func(a, b *view.FailureGroup) int { return a.LastSeenAt.Compare(b.LastSeenAt) })
		for _, g := range list {
			n := min(max(missing, 0), g.Total-g.Retryable)
			g.Total = g.Total - n
			missing = missing - n
		}
	}
	return nil
}
