package hookqueue

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"jetmesh/internal/jsx/hookstream"
	"jetmesh/internal/jsx/kv"
	"jetmesh/internal/jsx/natsconn"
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

// Place makes a queue known to operators' replays. An existing queue is left unchanged.
func (s Store) Place(ctx context.Context, name string, consumers []string) error {
	_, err := kv.Change(ctx, s.floors, kv.QueueKey(name), func(q *mesh.Queue, found bool) bool {
		q.Consumers = consumers
		return !found
	})
	return err
}

// List lists all queues by name.
func (s Store) List(ctx context.Context) (map[string]mesh.Queue, error) {
	return kv.Under[mesh.Queue](ctx, s.floors, kv.QueueKey(""))
}

// Remove deletes a queue with its waiting events and gaps. [mesh.Mesh.EndSubscription] deletes its failures.
func (s Store) Remove(ctx context.Context, name string) error {
	if _, err := s.js.PurgeSubject(ctx, s.names.Queues(), s.names.QueueSubject(name)); err != nil {
		return err
	}
	return s.floors.Delete(ctx, gapsKey(name), kv.QueueKey(name))
}

// ErrFull says that a queue, or the stream of all queues, has no room for an event.
var ErrFull = errors.New("mesh: the queue of the webhook endpoint is full")

// Enqueue stores a copy of an event in a queue, or returns [ErrFull]. The message id is <event>#<name><suffix>.
func (s Store) Enqueue(ctx context.Context, name string, e mesh.Event, suffix string) error {
	e.Generation, e.Failures, e.LastAttempt = 0, 0, 0 // those count at another subscription
	err := s.js.Store(ctx, e.Message(s.names.QueueSubject(name), e.ID+"#"+name+suffix))
	if natsconn.StreamFull(err) {
		return fmt.Errorf("%w: %w", ErrFull, err)
	}
	return err
}

// Depths says how full the queues were at one moment.
type Depths struct {
	Waiting map[string]int // events, by the name of each queue that has some
	Limit   int            // events that one queue may hold now

	last uint64 // the stream's last sequence
}

// Room is how many replays and refills a queue takes. Its last tenth is for new events.
func (d Depths) Room(name string) int { return max(d.Limit-d.Limit/10-d.Waiting[name], 0) }

// unlimitedDepth is the limit of a queue in a stream whose own limit was removed by hand.
const unlimitedDepth = 10_000

// crowdedDepth is the limit of a queue while the stream is more than half full: the rest is for the queues that keep up.
const crowdedDepth = 100

// Depths counts the waiting events of the queue of that name, or of all for "*". The stream must exist.
func (s Store) Depths(ctx context.Context, name string) (Depths, error) {
	info, err := s.js.CountSubjects(ctx, s.names.Queues(), s.names.QueueSubject(name))
	if err != nil {
		return Depths{}, err
	}
	d := Depths{Waiting: make(map[string]int, len(info.State.Subjects)), Limit: unlimitedDepth, last: info.State.LastSeq}
	if most := info.Config.MaxMsgsPerSubject; most > 0 {
		d.Limit = int(most)
	}
	if most := info.Config.MaxBytes; most > 0 && info.State.Bytes > uint64(most)/2 {
		d.Limit = min(d.Limit, crowdedDepth)
	}
	for subject, n := range info.State.Subjects {
		d.Waiting[s.queueOf(subject)] = int(n)
	}
	return d, nil
}
