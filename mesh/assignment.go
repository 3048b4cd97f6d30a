package mesh

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"

	"jetmesh/internal/jsx/kv"
)

// An assignment holds the changes that operators' commands made to a subscription. Processes follow it, whatever their code says.
// It has its own key in the bucket of checkpoints, because older programs drop the fields of a checkpoint that they do not know.
type assignment struct {
	ID      string             `json:"id"`                // new with each write
	Command string             `json:"command,omitempty"` // while it is set, this command is at work and processes take no events
	Lost    []string           `json:"lost,omitempty"`    // consumers that were moved away
	Gained  []string           `json:"gained,omitempty"`  // consumers that were moved here
	Handled map[string]handled `json:"handled,omitempty"` // by consumer
}

// Apply returns the sorted consumers of a subscription whose code has handlers for the coded ones.
func (a *assignment) Apply(coded []string) []string { return union(except(coded, a.Lost), a.Gained) }

func assignmentKey(subscription string) string { return "assignment." + subscription }

func (reg *Registry) assignment(ctx context.Context, subscription string) (a assignment, err error) {
	_, _, err = reg.Checkpoints.Load(ctx, assignmentKey(subscription), &a)
	return a, err
}

// noticeID takes the place of an event's id among the open decisions. Every process follows those already, so a message there
// reaches it at once, without a further permission. Older programs ignore it.
const noticeID = "assignment"

// assign changes a subscription's assignment and tells its processes.
func (reg *Registry) assign(ctx context.Context, subscription string, edit func(*assignment)) (assignment, error) {
	a, err := kv.Change(ctx, reg.Checkpoints.Bucket, assignmentKey(subscription), func(a *assignment, _ bool) bool {
		edit(a)
		a.ID = uuid.NewString()
		return true
	})
	if err != nil {
		return a, err
	}
	return a, reg.bus.JS.Store(ctx, &nats.Msg{Subject: reg.ledger.DecisionSubject(subscription, noticeID), Data: []byte("{}")})
}

// notice wakes a subscription of this process if the subject is that of its notices.
func (pool *Pool) notice(subject string) {
	name, _, _ := strings.Cut(pool.ledger.Key(subject), ".")
	if subject == pool.ledger.DecisionSubject(name, noticeID) {
		trySend(pool.notices[name], struct{}{})
	}
}

// unassign lets a subscription's code decide again which consumers it has.
func (reg *Registry) unassign(ctx context.Context, subscription string) error {
	_, err := kv.Change(ctx, reg.Checkpoints.Bucket, assignmentKey(subscription), func(a *assignment, found bool) bool {
		a.ID, a.Lost, a.Gained = uuid.NewString(), nil, nil
		return found
	})
	return err
}

// handled says which messages of a consumer were answered before a move. A durable has one place for all its consumers, so a new
// one begins at the first message that any of them needs, and processes ack the handled ones behind it.
type handled struct {
	UpTo   uint64    `json:"upTo"`
	Except sequences `json:"except,omitempty"`
	At     time.Time `json:"at"` // by the server's clock; a stream that loses its end gives the numbers to later messages
}

func (h handled) has(seq uint64, stored time.Time) bool {
	if seq > h.UpTo || stored.After(h.At.Add(clockSkew)) {
		return false
	}
	_, open := slices.BinarySearch(h.Except, seq)
	return !open
}

// skips reports whether a message was handled before a move, belongs to a consumer that has another owner now, or is for taps alone.
func (d *delivery) skips() bool {
	a := &d.r.sub.assigned
	return d.forTaps() || a.ID != "" && (slices.Contains(a.Lost, d.event.Consumer) || a.Handled[d.event.Consumer].has(d.meta.Sequence.Stream, d.meta.Timestamp))
}

// sequences ascend. They are stored as differences, so that the 100,000 that a durable may have unacked fit into one message.
type sequences []uint64

func (s sequences) MarshalJSON() ([]byte, error) {
	var packed []byte
	last := uint64(0)
	for _, seq := range s {
		packed, last = binary.AppendUvarint(packed, seq-last), seq
	}
	return json.Marshal(packed)
}

func (s *sequences) UnmarshalJSON(data []byte) error {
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
		packed, last = packed[n:], last+step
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
