package hookqueue

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/streamread"
)

// A Backlog describes the events that wait for one endpoint.
type Backlog struct {
	Queue    string
	Queued   int       // events in the queue
	Overflow int       // estimated events that found the queue full and wait in an outbox
	Gaps     []Gap     // the periods whose events wait in an outbox
	Oldest   time.Time // when the oldest event began to wait, by the server's clock; zero if not looked up
}

// Events returns the total number of waiting events.
func (b Backlog) Events() int { return b.Queued + b.Overflow }

// Waiting returns the number of waiting events by queue, including events that found the queue full. name is a queue's
// name, or "*" for all queues.
func (s Store) Waiting(ctx context.Context, name string) (map[string]int, error) {
	backlogs, err := s.count(ctx, name)
	waiting := make(map[string]int, len(backlogs))
	for queue, b := range backlogs {
		waiting[queue] = b.Events()
	}
	return waiting, err
}

func (s Store) count(ctx context.Context, name string) (map[string]Backlog, error) {
	depths, err := s.Depths(ctx, name)
	if err != nil {
		return nil, err
	}
	var gaps map[string][]Gap
	if name == "*" {
		gaps, err = s.Gaps(ctx)
	} else {
		var own []Gap
		_, _, err = s.floors.Load(ctx, floors.QueueGaps.Key(name), &own)
		gaps = map[string][]Gap{name: own}
	}
	backlogs := make(map[string]Backlog, len(depths.Waiting))
	for queue, n := range depths.Waiting {
		backlogs[queue] = Backlog{Queue: queue, Queued: n}
	}
	for queue, list := range gaps {
		b := Backlog{Queue: queue, Queued: depths.Waiting[queue], Gaps: list}
		for _, g := range list {
			b.Overflow += g.Events
			b.Oldest = earlierTime(b.Oldest, g.Since)
		}
		backlogs[queue] = b
	}
	return backlogs, err
}

// MaxAgeLookups bounds the queues whose oldest event is looked up, because each lookup is a request that returns a
// payload.
const MaxAgeLookups = 200

// Backlogs lists the queues that have waiting events, largest first. Oldest is set for the 200 largest queues, for the
// queue with the oldest event overall, and for queues with gaps.
func (s Store) Backlogs(ctx context.Context) ([]Backlog, error) {
	return s.BacklogsWith(ctx, func(string) bool { return false })
}

// BacklogsWith is like Backlogs, but lists last the queues that wait on purpose, so that they do not use up the lookups.
func (s Store) BacklogsWith(ctx context.Context, onPurpose func(queue string) bool) ([]Backlog, error) {
	backlogs, err := s.count(ctx, "*")
	if err != nil || len(backlogs) == 0 {
		return nil, err
	}
	list := slices.SortedFunc(maps.Values(backlogs), func(a, b Backlog) int { return cmp.Or(b.Events()-a.Events(), cmp.Compare(a.Queue, b.Queue)) })
	moving := slices.DeleteFunc(slices.Clone(list), func(b Backlog) bool { return onPurpose(b.Queue) })
	list = append(moving, slices.DeleteFunc(list, func(b Backlog) bool { return !onPurpose(b.Queue) })...)
	stream, err := s.js.Stream(ctx, s.names.Queues())
	if err != nil {
		return nil, err
	}
	var oldest *jetstream.RawStreamMsg
	for from := uint64(1); len(list) > MaxAgeLookups; from = oldest.Sequence + 1 {
		if oldest, err = streamread.First(ctx, stream, s.names.QueueSubject("*"), from); err != nil {
			return nil, err
		}
		if oldest == nil || !strings.HasPrefix(oldest.Subject, s.names.WitnessSubject("")) {
			break
		}
	}
	reading, ctx := errgroup.WithContext(ctx)
	reading.SetLimit(16)
	for i := range list {
		if b := &list[i]; i < MaxAgeLookups || oldest != nil && s.queueOf(oldest.Subject) == b.Queue {
			reading.Go(func() error {
				msg, err := streamread.First(ctx, stream, s.names.QueueSubject(b.Queue), 1)
				if msg != nil {
					b.Oldest = earlierTime(b.Oldest, msg.Time)
				}
				return err
			})
		}
	}
	return list, reading.Wait()
}

// StoredAt returns when the nth event of a backlog began to wait, or zero if it is gone. It reads n payloads.
func (s Store) StoredAt(ctx context.Context, b Backlog, n int) (time.Time, error) {
	if n > b.Queued && len(b.Gaps) > 0 {
		return b.Gaps[0].Since, nil
	}
	stream, err := s.js.Stream(ctx, s.names.Queues())
	if err != nil {
		return time.Time{}, err
	}
	msg := new(jetstream.RawStreamMsg)
	for range n {
		msg, err = streamread.First(ctx, stream, s.names.QueueSubject(b.Queue), msg.Sequence+1)
		if msg == nil {
			return time.Time{}, err
		}
	}
	return msg.Time.UTC(), nil
}

// earlierTime returns the earlier of two times, or b if a is zero.
func earlierTime(a, b time.Time) time.Time {
	if a.IsZero() || b.Before(a) {
		return b
	}
	return a
}
