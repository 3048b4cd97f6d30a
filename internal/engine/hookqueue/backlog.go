package hookqueue

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/jsx/streamread"
)

// Late is how long an event may wait in a queue before operators are told.
const Late = 5 * time.Minute

// A Backlog is what waits for one endpoint.
type Backlog struct {
	Queue  string
	Queued int       // events in the queue
	Beyond int       // events that found it full and wait in an outbox; an estimate
	Gaps   []Gap     // that hold those
	Oldest time.Time // since when the oldest event waits, by the server's clock; zero if it was not looked up
}

// Events counts all that wait.
func (b Backlog) Events() int { return b.Queued + b.Beyond }

// Waiting counts the events that wait in a queue and beyond it, for the queue of that name or for all if it is "*".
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
		_, _, err = s.floors.Load(ctx, gapsKey(name), &own)
		gaps = map[string][]Gap{name: own}
	}
	backlogs := make(map[string]Backlog, len(depths.Waiting))
	for queue, n := range depths.Waiting {
		backlogs[queue] = Backlog{Queue: queue, Queued: n}
	}
	for queue, list := range gaps {
		b := Backlog{Queue: queue, Queued: depths.Waiting[queue], Gaps: list}
		for _, g := range list {
			b.Beyond += g.Events
			b.Oldest = earlier(b.Oldest, g.Since)
		}
		backlogs[queue] = b
	}
	return backlogs, err
}

// maxDated bounds the queues whose oldest event is looked up: each takes a request that returns a payload.
const maxDated = 200

// Backlogs lists the queues for which events wait, the largest first. Oldest is known for the 200 largest, for the one with the
// oldest event of all, and for those with gaps. The stream must exist.
func (s Store) Backlogs(ctx context.Context) ([]Backlog, error) {
	backlogs, err := s.count(ctx, "*")
	if err != nil || len(backlogs) == 0 {
		return nil, err
	}
	list := slices.SortedFunc(maps.Values(backlogs), func(a, b Backlog) int { return cmp.Or(b.Events()-a.Events(), cmp.Compare(a.Queue, b.Queue)) })
	stream, err := s.js.Stream(ctx, s.names.Queues())
	if err != nil {
		return nil, err
	}
	var oldest *jetstream.RawStreamMsg
	if len(list) > maxDated {
		if oldest, err = streamread.First(ctx, stream, s.names.QueueSubject("*"), 1); err != nil {
			return nil, err
		}
	}
	reading, ctx := errgroup.WithContext(ctx)
	reading.SetLimit(16)
	for i := range list {
		if b := &list[i]; i < maxDated || oldest != nil && s.queueOf(oldest.Subject) == b.Queue {
			reading.Go(func() error {
				msg, err := streamread.First(ctx, stream, s.names.QueueSubject(b.Queue), 1)
				if msg != nil {
					b.Oldest = earlier(b.Oldest, msg.Time)
				}
				return err
			})
		}
	}
	return list, reading.Wait()
}

// earlier ignores a zero a.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || b.Before(a) {
		return b
	}
	return a
}
