package mesh

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/kv"
)

// QueuePrefix begins the name of every [Queue]; the id of a webhook endpoint follows.
const QueuePrefix = "hook_"

// A Queue is a tap without a durable, so that there can be many thousands. Its events are copies in the stream MESH_HOOKS, on a subject of
// its own: a copy that exists is still to be delivered. Failure records and dead letters are those of any tap. [QueueWriter] stores the
// copies and [QueueRunner] delivers them.
//
// This document is stored under queue.<name> in the bucket mesh-floors.
type Queue struct {
	Consumers   []string  `json:"consumers"`
	PausedUntil time.Time `json:"pausedUntil,omitzero"`
}

func queueKey(name string) string { return "queue." + name }

// PlaceQueue makes a queue known to operators' replays. An existing queue is left unchanged.
func (m *Mesh) PlaceQueue(ctx context.Context, name string, consumers []string) error {
	_, err := change(ctx, m.checkpoints, queueKey(name), func(q *Queue, found bool) bool {
		q.Consumers = consumers
		return !found
	})
	return err
}

// Queues lists all queues by name.
func (m *Mesh) Queues(ctx context.Context) (map[string]Queue, error) {
	return kv.Under[Queue](ctx, m.checkpoints.Bucket, queueKey(""))
}

// RemoveQueue deletes a queue with its waiting events and gaps. [Mesh.EndSubscription] deletes its failures.
func (m *Mesh) RemoveQueue(ctx context.Context, name string) error {
	if _, err := m.js.PurgeSubject(ctx, m.Names.QueuesStream(), m.Names.QueueSubject(name)); err != nil {
		return err
	}
	return m.checkpoints.Delete(ctx, queueGapsKey(name), queueKey(name))
}

// Destination is [Mesh.Subscription] that also finds queues.
func (m *Mesh) Destination(ctx context.Context, name string) (SubscriptionState, error) {
	if q, found, err := m.queueNamed(ctx, name); err != nil || found {
		return SubscriptionState{Name: name, Kind: KindTap, Consumers: q.Consumers, Queue: &q}, err
	}
	return m.Subscription(ctx, name)
}

func (m *Mesh) queueNamed(ctx context.Context, name string) (q Queue, found bool, err error) {
	if strings.HasPrefix(name, QueuePrefix) && validName(name, maxConsumer) {
		_, found, err = m.checkpoints.get(ctx, queueKey(name), &q)
	}
	return q, found, err
}

var errIsQueue = errors.New("is the queue of a webhook endpoint: use `jetmesh webhooks`")

// noSubscription is the error for a name that has neither durable nor checkpoint.
func (m *Mesh) noSubscription(ctx context.Context, name string) error {
	switch _, found, err := m.queueNamed(ctx, name); {
	case err != nil:
		return err
	case found:
		return fmt.Errorf("%w: %q %w", ErrNoSubscription, name, errIsQueue)
	}
	return fmt.Errorf("%w: %.80q", ErrNoSubscription, name)
}

// Exists reports whether the server keeps events for the subscription.
func (s *SubscriptionState) Exists() bool { return s.Durable != nil || s.Queue != nil }

// DecideAt is [Mesh.Decide] before a replay to a destination. A queue reads the record before every delivery and needs no open decision.
// If it is nearly full the error is [ErrQueueFull], and nothing has changed.
func (m *Mesh) DecideAt(ctx context.Context, s *SubscriptionState, rec *Record, revision uint64) error {
	if s.Queue == nil {
		return m.Decide(ctx, rec, revision)
	}
	depths, err := m.QueueDepths(ctx, s.Name)
	if err != nil {
		return err
	}
	if depths.Room(s.Name) == 0 {
		return ErrQueueFull
	}
	_, err = m.ledger.put(ctx, rec, revision)
	return err
}

// setPause pauses a subscription of either form. While a tap moves to a queue it has both.
func (m *Mesh) setPause(ctx context.Context, name string, until time.Time) (SubscriptionState, error) {
	s, err := m.pauseDurable(ctx, name, until)
	if !strings.HasPrefix(name, QueuePrefix) || err != nil && !errors.Is(err, ErrNoSubscription) {
		return s, err
	}
	queue, queueErr := m.Destination(ctx, name)
	if queueErr != nil {
		return s, queueErr
	}
	if queue.Queue == nil {
		return s, err
	}
	*queue.Queue, err = change(ctx, m.checkpoints, queueKey(name), func(q *Queue, found bool) bool {
		q.PausedUntil = until
		return found
	})
	return queue, err
}

// QueueDepths says how full the queues were at one moment.
type QueueDepths struct {
	Waiting map[string]int // events, by the name of each queue that has some
	Limit   int            // events that one queue may hold now

	last uint64 // the stream's last sequence
}

// Room is how many replays and refills a queue takes. Its last tenth is for new events.
func (d QueueDepths) Room(name string) int { return max(d.Limit-d.Limit/10-d.Waiting[name], 0) }

// crowdedDepth is the limit of a queue while the stream is more than half full: the rest is for the queues that keep up.
const crowdedDepth = 100

// QueueDepths counts the waiting events of the queue of that name, or of all for "*". The stream must exist.
func (m *Mesh) QueueDepths(ctx context.Context, name string) (QueueDepths, error) {
	var info *jetstream.StreamInfo
	stream, err := m.js.Stream(ctx, m.Names.QueuesStream())
	if err == nil {
		info, err = stream.Info(ctx, jetstream.WithSubjectFilter(m.Names.QueueSubject(name)))
	}
	if err != nil {
		return QueueDepths{}, fmt.Errorf("mesh: count the events in %s: %w", m.Names.QueuesStream(), err)
	}
	d := QueueDepths{Waiting: make(map[string]int, len(info.State.Subjects)), Limit: queueDepth, last: info.State.LastSeq}
	if most := info.Config.MaxMsgsPerSubject; most > 0 {
		d.Limit = int(most)
	}
	if most := info.Config.MaxBytes; most > 0 && info.State.Bytes > uint64(most)/2 {
		d.Limit = min(d.Limit, crowdedDepth)
	}
	for subject, n := range info.State.Subjects {
		d.Waiting[m.Names.queueOf(subject)] = int(n)
	}
	return d, nil
}
