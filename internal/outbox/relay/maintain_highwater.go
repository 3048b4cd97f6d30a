package relay

import (
	"context"
	"slices"

	"github.com/nats-io/nats.go/jetstream"
)

// aboveHighWater reports whether a stream holds more than 80% of its MaxBytes.
func aboveHighWater(info *jetstream.StreamInfo) bool {
	limit := info.Config.MaxBytes
	return limit > 0 && info.State.Bytes > uint64(limit)/5*4
}

// trimTarget returns the sequence below which to trim, so that a stream above its high-water mark shrinks to 60% of
// MaxBytes. It returns 0 if the stream is not above the mark.
func trimTarget(info *jetstream.StreamInfo) uint64 {
	if !aboveHighWater(info) {
		return 0
	}
	// Count back from the newest message: erasures may have left holes.
	keep := uint64(float64(info.Config.MaxBytes) * 3 / 5 / float64(info.State.Bytes) * float64(info.State.Msgs))
	return info.State.LastSeq + 1 - keep
}

// trimAndRepublish removes the messages from first up to, but not including, below. If some of them were unacked events
// of this outbox, it passes their rows to settleLoop, to be republished at once. Other outboxes notice their lost
// messages in a later periodic check, as this outbox does if the call fails; see outcomeWatermark.
func (t *trimmer) trimAndRepublish(ctx context.Context, first, below uint64) error {
	lost, err := t.reclaimer.queryUnsettled(ctx, `where stream_seq >= $2 and stream_seq < $3`, int64(first), int64(below))
	if err != nil {
		return err
	}
	for i := range lost {
		lost[i].tracked = t.reclaimer.statusIfGone(&lost[i], messageMissing)
	}
	lost = slices.DeleteFunc(lost, unsettledRow.intact)
	if err := t.trim(ctx, first, below); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
	case t.reclaimer.lost <- lost:
	}
	return nil
}
