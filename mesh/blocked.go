package mesh

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/read"
)

// A BlockedKey is an aggregate whose events wait, at an ordered subscription, until one of them
// succeeds, is exhausted, or is skipped by an operator.
type BlockedKey struct {
	AggregateType, AggregateID string
	Head                       Record    // of the event that blocks the others
	Since                      time.Time // when the head failed first
	NextRetryAt                time.Time // of the head
	Followers                  int       // that wait behind it; -1: not known
}

// Blocked lists the blocked aggregates of an ordered subscription, those that are blocked the longest
// first, from the failure records; any process may ask. The numbers of followers are the active
// process's, a second old, and known for up to 1,000 aggregates; messages that it has not
// taken yet are not counted.
func (m *Mesh) Blocked(ctx context.Context, subscription string) ([]BlockedKey, error) {
	lease, _, err := m.ledger.readLease(ctx, subscription)
	if err != nil {
		return nil, err
	}
	heads := map[laneKey]BlockedKey{}
	err = m.ledger.each(ctx, m.ledger.subject(subscription, "*"), func(msg *read.Message) {
		var rec Record
		if json.Unmarshal(msg.Data, &rec) != nil || rec.Status != RecordFailed || rec.Exhausted || rec.NextRetryAt.IsZero() {
			return
		}
		key := laneKey{rec.AggregateType, rec.AggregateID}
		b := BlockedKey{AggregateType: rec.AggregateType, AggregateID: rec.AggregateID, Head: rec, Since: rec.CreatedAt, NextRetryAt: rec.NextRetryAt, Followers: -1}
		if lease != nil && !lease.Released {
			if n, known := lease.Waiting[rec.EventID]; known {
				b.Followers = n
			}
		}
		if other, taken := heads[key]; !taken || b.Since.Before(other.Since) {
			heads[key] = b
		}
	})
	if err != nil {
		return nil, err
	}
	list := slices.AppendSeq(make([]BlockedKey, 0, len(heads)), maps.Values(heads))
	slices.SortFunc(list, func(a, b BlockedKey) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.AggregateType, b.AggregateType), cmp.Compare(a.AggregateID, b.AggregateID))
	})
	return list, nil
}
