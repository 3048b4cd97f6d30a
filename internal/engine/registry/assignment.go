package registry

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
)

// An Assignment holds the changes that operators' commands made to a subscription. Processes follow it, whatever their
// code says. It has its own key in the bucket of checkpoints.
type Assignment struct {
	ID      string                   `json:"id"`                // changes with each write of the assignment
	Command string                   `json:"command,omitempty"` // the command in progress; while it is set, processes fetch no events
	Lost    []string                 `json:"lost,omitempty"`    // consumers that were moved away
	Gained  []string                 `json:"gained,omitempty"`  // consumers that were moved here
	Handled map[string]ackedMessages `json:"handled,omitempty"` // by consumer: messages acked before a move
}

// Apply returns the subscription's consumers, sorted: those in its code, minus Lost, plus Gained.
func (a *Assignment) Apply(coded []string) []string { return union(except(coded, a.Lost), a.Gained) }

// Assignment reads a subscription's assignment. It is zero if no command has changed the subscription.
func (reg *Registry) Assignment(ctx context.Context, subscription string) (a Assignment, err error) {
	_, _, err = reg.Checkpoints.Load(ctx, floors.Assignment.Key(subscription), &a)
	return a, err
}

// NoticeID is the pseudo event id under which an assignment change is announced among the open decisions. Every process
// already watches those, so it learns of the change at once and needs no extra permission.
const NoticeID = "assignment"

// assign changes a subscription's assignment and tells its processes.
func (reg *Registry) assign(ctx context.Context, subscription string, edit func(*Assignment)) (Assignment, error) {
	a, err := kv.Change(ctx, reg.Checkpoints.Bucket, floors.Assignment.Key(subscription), func(a *Assignment, _ bool) bool {
		edit(a)
		a.ID = uuid.NewString()
		return true
	})
	if err != nil {
		return a, err
	}
	return a, reg.bus.JS.PublishWithRetry(ctx, &nats.Msg{Subject: reg.ledger.DecisionSubject(subscription, NoticeID), Data: []byte("{}")})
}

// unassign lets a subscription's code decide again which consumers it has.
func (reg *Registry) unassign(ctx context.Context, subscription string) error {
	_, err := kv.Change(ctx, reg.Checkpoints.Bucket, floors.Assignment.Key(subscription), func(a *Assignment, found bool) bool {
		a.ID = uuid.NewString()
		a.Lost = nil
		a.Gained = nil
		return found
	})
	return err
}

// ackedMessages records which of a consumer's messages were acked before a move. A durable has one position for all its
// consumers, so the new durable starts at the first message that any of them needs. Processes ack the handled messages
// after that without running a handler.
type ackedMessages struct {
	UpTo   uint64       `json:"upTo"`
	Except sequenceList `json:"except,omitempty"`
	At     time.Time    `json:"at"` // server time; a stream that loses its tail reuses the sequences for later messages
}

// Has reports whether a message was handled before the move.
func (h ackedMessages) Has(seq uint64, stored time.Time) bool {
	if seq > h.UpTo || stored.After(h.At.Add(clockskew.Cluster)) {
		return false
	}
	_, open := slices.BinarySearch(h.Except, seq)
	return !open
}

// with returns the messages that h or other has. It ignores other if that is of an earlier stream.
func (h ackedMessages) with(other ackedMessages, stream *jetstream.StreamInfo) ackedMessages {
	if other.UpTo > stream.State.LastSeq || !other.At.After(natsconn.FirstCreated(stream)) {
		return h
	}
	if other.UpTo > h.UpTo {
		h, other = other, h
	}
	h.Except = slices.DeleteFunc(slices.Clone(h.Except), func(seq uint64) bool { return other.Has(seq, time.Time{}) })
	return h
}

// sequenceList is an ascending list of stream sequences. It is delta-encoded, so that a durable's 100,000 unacked
// messages fit into one document.
type sequenceList []uint64

func (s sequenceList) MarshalJSON() ([]byte, error) {
	var packed []byte
	last := uint64(0)
	for _, seq := range s {
		packed = binary.AppendUvarint(packed, seq-last)
		last = seq
	}
	return json.Marshal(packed)
}

func (s *sequenceList) UnmarshalJSON(data []byte) error {
	var packed []byte
	if err := json.Unmarshal(data, &packed); err != nil {
		return err
	}
	*s = nil
	for last := uint64(0); len(packed) > 0; {
		step, n := binary.Uvarint(packed)
		if n <= 0 {
			return errors.New("the list of sequences is damaged")
		}
		packed = packed[n:]
		last += step
		*s = append(*s, last)
	}
	return nil
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

func except(all, left []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return slices.Contains(left, s) })
}
