package deadletter

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/message/cloudevent"
	"jetmesh/mesh"
)

// Headers that a dead letter adds to the event's message, to say why it failed.
const (
	hdrDeadSubscription = "mesh-subscription"
	hdrDeadCode         = "mesh-error-code"
	hdrDeadMessage      = "mesh-error-message"
	hdrDeadAt           = "mesh-died-at"
	hdrDeadSeq          = "mesh-stream-seq"
	hdrDeadAttempts     = "mesh-attempts" // the latest attempts, as JSON
)

// These limits keep a dead letter's headers within the 4 KiB that [mesh.Event.CheckSize] reserves. The other added
// headers take up to 1.3 KiB.
const (
	maxAttempts      = 5
	maxAttemptsBytes = 2560 // size of the attempts header after encoding
	MaxErrorBytes    = 256
)

// Bury publishes the dead letter of an exhausted event. It is idempotent: its message id
// names event, subscription and generation.
func (st *Store) Bury(ctx context.Context, e *mesh.Event, r *meshtype.Record, streamSeq uint64) error {
	msg := e.Message(st.bus.Names.DeadSubject(r.Subscription, e.Consumer, e.Type), wire.DeadLetterID(e.ID, r.Subscription, r.Generation))
	set := func(key, value string) { msg.Header[key] = []string{value} }
	set(hdrDeadSubscription, r.Subscription)
	set(hdrDeadCode, r.ErrorCode)
	set(hdrDeadMessage, cloudevent.PercentEncode(bounds.Clip(r.ErrorMessage, MaxErrorBytes)))
	set(cloudevent.HdrRetryCount, strconv.Itoa(r.RetryCount))
	set(hdrDeadAt, r.UpdatedAt.UTC().Format(time.RFC3339Nano))
	set(hdrDeadSeq, strconv.FormatUint(streamSeq, 10))
	short := []mesh.Attempt{}
	for _, a := range r.Attempts[max(0, len(r.Attempts)-maxAttempts):] {
		a.ErrorMessage = bounds.Clip(a.ErrorMessage, MaxErrorBytes/2)
		short = append(short, a)
	}
	for {
		data, err := json.Marshal(short)
		if err != nil {
			return fmt.Errorf("mesh: encode attempts of event %s: %w", e.ID, err)
		}
		if text := cloudevent.PercentEncode(string(data)); len(text) <= maxAttemptsBytes {
			set(hdrDeadAttempts, text)
			if len(short) == 0 || int64(msg.Size()) <= st.bus.Conn.MaxPayload() { // a tap's copy has taken some of the reserve
				return st.bus.JS.PublishWithRetry(ctx, msg)
			}
		}
		short = short[1:] // the loop ends, because an empty list always fits
	}
}
