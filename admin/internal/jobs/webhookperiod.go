package jobs

import (
	"context"
	"errors"
	"slices"
	"strings"

	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/upkeep"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// A Period describes a replay to a webhook endpoint. It is stored; keep its JSON.
type Period struct {
	Endpoint     string `json:"endpoint"`               // the endpoint's id
	CoversMissed bool   `json:"coversMissed,omitempty"` // it has the events that were missed before the endpoint's tenants were chosen
}

// noteMissedResent records that this outbox has resent the tenants' events that an endpoint has missed, if the job has
// sent them all. The last outbox ends the report.
func (w *worker) noteMissedResent(ctx context.Context) error {
	p, m := w.doc.Period, w.Bucket.Mesh
	if p == nil || !p.CoversMissed || w.doc.Replayed < w.doc.Total {
		return nil
	}
	return w.retryUntilDone(ctx, "note a replay", func() error {
		own, failed := w.Outbox.ReadOrLast(ctx)
		if failed != nil {
			return failed
		}
		err := webhook.NewStates(m).ChangeUnsent(ctx, endpoints.SubscriptionOf(p.Endpoint), endpoints.StateKey, func(u *webhook.Unsent) bool {
			if u.TenantsSince.IsZero() || u.Resent {
				return false
			}
			made := slices.Compact(slices.Sorted(slices.Values(append(strings.Fields(u.ResentBy), own.All()...))))
			u.ResentBy = strings.Join(made, " ")
			u.Resent, failed = areAllOutboxes(ctx, m, made)
			return failed == nil
		})
		return errors.Join(err, failed)
	})
}

// areAllOutboxes reports whether every outbox that has had a relay or an admin server has one of the ids.
func areAllOutboxes(ctx context.Context, m *mesh.Mesh, ids []string) (bool, error) {
	announced, err := kv.Under[outboxname.Entry](ctx, kv.Open(m.JetStream(), m.Names.AdminBucket()), outboxname.EntryKey)
	if err != nil {
		return false, err
	}
	for source := range outboxname.Unique(announced) {
		if !slices.Contains(ids, source) {
			return false, nil
		}
	}
	others, err := upkeep.OtherOutboxes(ctx, m, func(source string) bool { return slices.Contains(ids, source) })
	return len(others) == 0, err
}
