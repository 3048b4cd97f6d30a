package owedreplay

import (
	"context"
	"errors"
	"slices"
	"strings"

	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
)

// missedPurgeNotes warns the operator if a resend of the events that an endpoint has missed may lack some.
func missedPurgeNotes(p Period, read purgeReader) ([]string, error) {
	r := Replay{Period: p}
	until, err := r.purgedUntil(p, read)
	if until.IsZero() {
		return nil, err
	}
	return []string{"The missed " + r.describePurge(until) + "."}, nil
}

// noteResent records that an outbox has resent the tenants' events that an endpoint has missed. The last outbox ends
// the report.
func (s Store) noteResent(ctx context.Context, endpoint string, outbox []string) error {
	var failed error
	err := webhook.NewStates(s.m).ChangeUnsent(ctx, endpoints.SubscriptionOf(endpoint), endpoints.StateKey, func(u *webhook.Unsent) bool {
		if u.TenantsSince.IsZero() || u.Resent {
			return false
		}
		made := slices.Compact(slices.Sorted(slices.Values(append(strings.Fields(u.ResentBy), outbox...))))
		var left []string
		left, failed = s.outboxesBesides(ctx, made)
		u.ResentBy = strings.Join(made, " ")
		u.Resent = len(left) == 0
		return failed == nil
	})
	return errors.Join(err, failed)
}
