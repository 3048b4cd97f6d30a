package hookqueue

import (
	"context"
	"encoding/json"

	"jetmesh/internal/natsx/kv"
)

// SharedGapKey begins the keys of [SharedGap] in the bucket mesh-admin: refill.<outbox>.<digest>.
const SharedGapKey = "refill."

// A SharedGap is a period of an endpoint's or a router's events that one outbox has yet to resend. Only release 0.8 has
// stored them. That outbox's admin server turns each into a [Gap].
type SharedGap struct {
	Subscription string `json:"subscription"`
	Gap          Gap    `json:"gap"`
}

// SharedGaps returns the periods that are not resent yet, or none if the NATS user may not read them.
func (s Store) SharedGaps(ctx context.Context) (gaps []SharedGap, err error) {
	bucket := s.m.Names.AdminBucket()
	if !s.js.MayPublish(ctx, "$JS.API.CONSUMER.CREATE."+kv.Stream(bucket)+".>") {
		return nil, nil
	}
	err = kv.Open(s.js, bucket).All(ctx, SharedGapKey+">", func(_ string, data []byte, _ uint64) {
		if g := (SharedGap{}); json.Unmarshal(data, &g) == nil {
			gaps = append(gaps, g)
		}
	})
	return gaps, err
}
