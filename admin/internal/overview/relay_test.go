package overview

import (
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/snapshot"
)

func TestMissingRelayComesFirstAndCountsFromItsEnd(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	stopped := now.Add(-time.Minute)
	for name, c := range map[string]struct {
		snap  snapshot.Snapshot
		named bool
		since time.Time
	}{
		"an event had waited for its owner": {snapshot.Snapshot{Relay: client.Relay{LeaseEpoch: 1, Pending: 1, OldestUnpublishedSeconds: 9000}, NoRelaySince: stopped, RelayMissedAt: stopped}, true, stopped},
		"it stopped before this server ran": {snapshot.Snapshot{Relay: client.Relay{LeaseEpoch: 1}, RelayMissedAt: stopped}, true, time.Time{}},
		"events wait for the first relay":   {snapshot.Snapshot{Relay: client.Relay{Pending: 1, OldestUnpublishedSeconds: 60}}, true, stopped},
		"it restarts":                       {snapshot.Snapshot{Relay: client.Relay{LeaseEpoch: 1}, NoRelaySince: now, RelayMissedAt: now}, false, time.Time{}},
		"the outbox is only for sagas":      {},
	} {
		c.snap.At = now
		o := draft{causes: []cause{newCause(eventsExhausted, client.Cause{Kind: "events", Code: client.EventsFailing, NeedsPerson: true, Count: 9})}}
		o.add(missingRelay(&c.snap)...)
		causes, _ := shortlist(o.overview().Causes, nil)
		if first := causes[0]; (first.Code == client.RelayMissing) != c.named || !first.Since.Equal(c.since) {
			t.Errorf("%s: the first cause is %s since %v", name, first.Code, first.Since)
		}
	}
}
