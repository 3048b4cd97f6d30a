package marks

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/natsx/natsconn"
)

// The losses are one NATS message, and an ordered subscriber stands still until its reports are stored. So an approval
// reserves the room for them.

// headerRoom is left free for the message's headers.
const headerRoom = 512

// A TooLargeError says that the losses would not fit in a NATS message.
type TooLargeError struct{ Needed, Limit int }

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("the mesh's losses and repairs need %d bytes in one NATS message, but max_payload is %d: "+
		"raise it, or first end the repairs of other databases", e.Needed, e.Limit)
}

// MakeRoom drops complete repairs if the losses would not fit otherwise. If that is not enough, it returns a [TooLargeError].
func (s Store) MakeRoom(ctx context.Context, all *Losses) error {
	limit := natsconn.Of(s.bucket.JS).MaxPayload(ctx)
	if all.reservedSize() <= limit {
		return nil
	}
	all.List = slices.DeleteFunc(all.List, (*Loss).isComplete)
	if needed := all.reservedSize(); needed > limit {
		return &TooLargeError{Needed: needed, Limit: limit}
	}
	return nil
}

// isComplete reports whether a loss has nothing more to tell an operator.
func (l *Loss) isComplete() bool {
	warns := l.Keyless
	for _, p := range l.Parts {
		ordered := p.Reopened == nil || p.Reopened.Fence.Seq > 0
		warns = warns || ordered && p.Overtaken
	}
	return l.Accepted || !l.isOpen() && !warns
}

// These values have the longest JSON that is to be expected.
var (
	longestTime = time.Unix(0, 1).UTC()
	longestPart = Part{Proven: true, Overtaken: true, Asked: true, Reopened: &Reopened{
		At: longestTime, Fence: Fence{Seq: 1e11, At: longestTime}, First: 1e11, Last: 1e11, Purged: true, Events: 1e7, Waiting: 1e7, Exhausted: 1e7,
	}}
)

// reservedSize is the size that the message can reach until the approved repairs have ended.
func (all *Losses) reservedSize() int {
	longest := all.Clone()
	for _, l := range longest.List {
		for source := range l.Parts {
			if l.Asked(source) != nil {
				l.Parts[source] = &longestPart
			}
		}
		if !l.ApprovedAt.IsZero() {
			l.EndedAt = longestTime
		}
	}
	return len(longest.encode()) + headerRoom
}

func (all *Losses) encode() []byte {
	data, _ := json.Marshal(all) // storing it would report an error
	return data
}
