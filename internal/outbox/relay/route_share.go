package relay

import (
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/meshtype"
)

// A lagShare is the share of the stream that each lagging owner may take.
type lagShare struct {
	bytes       int64 // stream bytes for each lagging owner; 0 means no limit
	avgMsgBytes float64
}

// updateLagShare divides a quarter of the stream's MaxBytes among the owners that lag. So abandoned owners never fill
// the stream, however many they are and however large their events.
func (t *routes) updateLagShare(info *jetstream.StreamInfo) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lagShare = lagShare{}
	if info.Config.MaxBytes <= 0 {
		return
	}
	t.lagShare.avgMsgBytes = float64(info.State.Bytes) / float64(max(info.State.Msgs, 1))
	lagging := int64(0)
	for _, o := range t.durables {
		if float64(o.durable.Lag())*t.lagShare.avgMsgBytes > float64(info.Config.MaxBytes)/100 {
			lagging++
		}
	}
	t.lagShare.bytes = max(info.Config.MaxBytes/4/max(lagging, 1), 1)
}

// lagLimit returns how many unacked messages an owner may have.
func (t *routes) lagLimit() uint64 {
	if t.lagShare.bytes == 0 || t.lagShare.avgMsgBytes == 0 {
		return t.maxLag
	}
	return min(t.maxLag, max(uint64(float64(t.lagShare.bytes)/t.lagShare.avgMsgBytes), 1))
}

// creditOf returns how many messages may be published to a durable before its next refresh. A durable that ran out of
// credit gets more only when its lag is below half the limit, so that publishing does not stop and start every second.
// A fair one gets more at once, since its failing tenants may keep half of the limit; see [lagRoom].
func (t *routes) creditOf(d meshtype.Durable) int64 {
	lag, limit := d.Lag(), t.lagLimit()
	open := limit
	if before := t.durables[d.Name]; before != nil && before.credit == 0 && d.FairBy == "" {
		open = max(limit/2, 1)
	}
	if lag >= open {
		return 0
	}
	return int64(limit - lag)
}

// ackFloorHistory appends a durable's ack floor to its history. It drops old samples, but keeps the newest one that is
// at least a claim timeout old as the first entry.
func ackFloorHistory(before *owner, d meshtype.Durable, claim time.Duration) []ackFloorSample {
	now := time.Now()
	var floors []ackFloorSample
	if before != nil && before.durable.Created.Equal(d.Created) && before.durable.AckFloor <= d.AckFloor {
		floors = before.floors
	}
	for len(floors) > 1 && now.Sub(floors[1].at) >= claim {
		floors = floors[1:]
	}
	if n := len(floors); n == 0 || now.Sub(floors[n-1].at) >= claim/16 {
		floors = append(floors, ackFloorSample{now, d.AckFloor})
	}
	return floors
}
