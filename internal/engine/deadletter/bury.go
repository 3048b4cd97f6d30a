package deadletter

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/engine/cloudevent"
	"jetmesh/mesh/event"
	"jetmesh/mesh/meshtype"
)

// A dead letter is the event's message, published to MESH_DEAD with the event's headers and
// payload and, beside them, why it died:
const (
	hdrDeadSubscription = "mesh-subscription"
	hdrDeadCode         = "mesh-error-code"
	hdrDeadMessage      = "mesh-error-message"
	hdrDeadAt           = "mesh-died-at"
	hdrDeadSeq          = "mesh-stream-seq"
	hdrDeadAttempts     = "mesh-attempts" // JSON, the latest ones
)

// These keep a dead letter's headers within what [event.Event.CheckSize] reserves: of 4 KiB, up to
// 1.3 KiB are for the others.
const (
	deadAttempts      = 5
	deadAttemptsBytes = 2560 // as encoded
	DeadText          = 256
)

// Bury publishes the dead letter of an exhausted event. It is idempotent: its message id
// names event, subscription and generation.
func (st *Store) Bury(ctx context.Context, e *event.Event, r *meshtype.Record, streamSeq uint64) error {
	msg := e.Message(st.bus.Names.DeadSubject(r.Subscription, e.Consumer, e.Type),
		fmt.Sprintf("%s#%s#%d", e.ID, r.Subscription, r.Generation))
	set := func(key, value string) { msg.Header[key] = []string{value} }
	set(hdrDeadSubscription, r.Subscription)
	set(hdrDeadCode, r.ErrorCode)
	set(hdrDeadMessage, cloudevent.PercentEncode(bounds.Clip(r.ErrorMessage, DeadText)))
	set(cloudevent.HdrRetryCount, strconv.Itoa(r.RetryCount))
	set(hdrDeadAt, r.UpdatedAt.UTC().Format(time.RFC3339Nano))
	set(hdrDeadSeq, strconv.FormatUint(streamSeq, 10))
	short := []meshtype.Attempt{}
	for _, a := range r.Attempts[max(0, len(r.Attempts)-deadAttempts):] {
		a.ErrorMessage = bounds.Clip(a.ErrorMessage, DeadText/2)
		short = append(short, a)
	}
	for {
		data, err := json.Marshal(short)
		if err != nil {
			return fmt.Errorf("mesh: encode attempts of event %s: %w", e.ID, err)
		}
		if text := cloudevent.PercentEncode(string(data)); len(text) <= deadAttemptsBytes {
			set(hdrDeadAttempts, text)
			return st.bus.JS.Store(ctx, msg)
		}
		short = short[1:] // "[]" is short enough
	}
}
