package mesh

import (
	"context"
	"encoding/json"
	"strings"
	"sync"

	"jetmesh/internal/kv"
	"jetmesh/internal/read"
)

// noteRetries stores the subscription's number where it is another one.
func (r *runner) noteRetries(ctx context.Context) {
	want := r.sub.retries(new(Event))
	_, err := kv.Change(ctx, r.m.checkpoints.Bucket, kv.RetriesKey(r.sub.Name), func(n *int, found bool) bool {
		same := found && *n == want
		*n = want
		return !same
	})
	if err != nil {
		r.log.Debug().Err(err).Msg("cannot store the subscription's retry limit; operators will not see it")
	}
}

// Retries is how many failures exhaust an event at a subscription. maxRetries is the event's own, which binds its owner alone; 0: it has none.
func (m *Mesh) Retries(ctx context.Context, subscription string, maxRetries int) (int, error) {
	if maxRetries != 0 || subscription == "" {
		return MaxRetries(maxRetries), nil
	}
	n := defaultMaxRetries
	_, _, err := m.checkpoints.Load(ctx, kv.RetriesKey(subscription), &n)
	return n, err
}

// retriesView knows the numbers of all subscriptions.
type retriesView struct {
	mu sync.Mutex
	of map[string]int
}

func (v *retriesView) follow(ctx context.Context, m *Mesh) {
	source := read.Source{JS: m.js, Stream: m.checkpoints.Stream, Subject: m.checkpoints.Subject(kv.RetriesKey("*"))}
	source.Follow(ctx, read.Follower{
		Every:  viewFresh,
		Failed: func(err error) { logRare(m.log, err).Msg("cannot watch the subscriptions' retry limits, retrying") },
		Take: func(msg *read.Message) {
			n := 0
			if msg.Deleted() || json.Unmarshal(msg.Data, &n) != nil {
				return
			}
			v.mu.Lock()
			defer v.mu.Unlock()
			if v.of == nil {
				v.of = map[string]int{}
			}
			v.of[strings.TrimPrefix(msg.Subject, m.checkpoints.Subject(kv.RetriesKey("")))] = n
		},
	})
}

// Retries is how many failures exhaust an event at its owner, as far as the view knows. maxRetries is the event's own, 0 where it has none.
func (v *View) Retries(consumer string, maxRetries int) int {
	v.mu.Lock()
	owner := v.owners[consumer]
	v.mu.Unlock()
	v.retries.mu.Lock()
	defer v.retries.mu.Unlock()
	if n, known := v.retries.of[owner]; known && maxRetries == 0 {
		return n
	}
	return MaxRetries(maxRetries)
}
