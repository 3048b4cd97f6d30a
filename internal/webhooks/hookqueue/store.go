package hookqueue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// A Store reads and changes the queues of a mesh. It is safe for concurrent use.
type Store struct {
	m      *mesh.Mesh
	names  hookstream.Names
	js     *natsconn.JS
	floors *kv.Bucket
}

// Of returns the store of a mesh.
func Of(m *mesh.Mesh) Store {
	return Store{m, hookstream.Of(m.Names), natsconn.Of(m.JetStream()), kv.Open(m.JetStream(), m.Names.FloorsBucket())}
}

func (s Store) queueOf(subject string) string {
	return hookstream.QueuePrefix + strings.TrimPrefix(subject, s.names.QueueSubject(""))
}

// Register records a queue, so that operators can replay events to it. An existing queue is left unchanged.
func (s Store) Register(ctx context.Context, name string, consumers []string) error {
	_, err := kv.Change(ctx, s.floors, floors.Queue.Key(name), func(q *meshtype.Queue, found bool) bool {
		q.Consumers = consumers
		return !found
	})
	return err
}

// List returns all queues by name.
func (s Store) List(ctx context.Context) (map[string]meshtype.Queue, error) {
	return kv.Under[meshtype.Queue](ctx, s.floors, floors.Queue.Key(""))
}

// Remove deletes a queue, its waiting events, and its list of missed time ranges. It leaves the failure records; call
// Registry.EndSubscription to delete those.
func (s Store) Remove(ctx context.Context, name string) error {
	if _, err := s.js.PurgeSubject(ctx, s.names.Queues(), s.names.QueueSubject(name)); err != nil {
		return err
	}
	return s.floors.Delete(ctx, floors.QueueGaps.Key(name), floors.Queue.Key(name))
}

// ErrFull means that a queue, or the stream of all queues, has no room for an event.
var ErrFull = errors.New("mesh: the queue of the webhook endpoint is full")

// Enqueue stores a copy of an event in a queue, or returns [ErrFull]. For suffix, see [wire.QueuedID].
func (s Store) Enqueue(ctx context.Context, name string, e mesh.Event, suffix string) error {
	// These counters belong to the subscription that routed the event.
	e.Generation = 0
	e.Failures = 0
	e.LastAttempt = 0
	err := s.js.PublishWithRetry(ctx, e.Message(s.names.QueueSubject(name), wire.QueuedID(e.ID, name, suffix)))
	if natsconn.IsStreamFull(err) {
		return fmt.Errorf("%w: %w", ErrFull, err)
	}
	return err
}

// Depths is a snapshot of how full the queues are.
type Depths struct {
	Waiting   map[string]int // events by queue name; empty queues are omitted
	Limit     int            // the current maximum of events per queue
	Witnesses []string       // the outboxes that have a [Witness], sorted
	Senders   []string       // the outboxes whose events have reached a queue, sorted

	lastSeq uint64 // the stream's last sequence
}

// Room returns how many replayed or refilled events a queue can take. The last tenth of the queue is reserved for new
// events.
func (d Depths) Room(name string) int { return max(d.Limit-d.Limit/10-d.Waiting[name], 0) }

// defaultDepthLimit is the limit per queue if an operator has removed the stream's per-subject limit.
const defaultDepthLimit = 10_000

// crowdedDepthLimit is the limit per queue while the stream is more than half full. It saves the remaining space for
// the queues that keep up.
const crowdedDepthLimit = 100

// Depths counts the events in the named queue, or in all queues if name is "*".
func (s Store) Depths(ctx context.Context, name string) (Depths, error) {
	info, err := s.js.CountSubjects(ctx, s.names.Queues(), s.names.QueueSubject(name))
	if err != nil {
		return Depths{}, err
	}
	d := Depths{Waiting: make(map[string]int, len(info.State.Subjects)), Limit: defaultDepthLimit, lastSeq: info.State.LastSeq}
	if limit := info.Config.MaxMsgsPerSubject; limit > 0 {
		d.Limit = int(limit)
	}
	if limit := info.Config.MaxBytes; limit > 0 && info.State.Bytes > uint64(limit)/2 {
		d.Limit = min(d.Limit, crowdedDepthLimit)
	}
	for subject, n := range info.State.Subjects {
		source, isWitness := s.names.WitnessOf(subject)
		if sender, isMark := strings.CutPrefix(source, hookstream.SenderMark); isMark {
			d.Senders = append(d.Senders, sender)
		} else if isWitness {
			d.Witnesses = append(d.Witnesses, source)
		} else {
			d.Waiting[s.queueOf(subject)] = int(n)
		}
	}
	slices.Sort(d.Witnesses)
	slices.Sort(d.Senders)
	return d, nil
}
