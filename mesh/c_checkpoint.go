package mesh

import (
	"context"
	"time"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/jsx/kv"
	"jetmesh/mesh/event"
)

// checkpointTimeout bounds the last checkpoint of a process that ends.
const checkpointTimeout = 2 * time.Second

// checkpoint stores where the durables stand at the end of Run.
func (pool *Pool) checkpoint(runners []*runner) {
	if !pool.bus.Conn.IsConnected() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), checkpointTimeout)
	defer cancel()
	_ = bus.EachTogether(len(runners), func(i int) error {
		r := runners[i]
		if r.streamOf().IsZero() {
			return nil // it never began
		}
		if _, err := r.inspect(ctx); err != nil {
			r.log.Debug().Err(err).Msg("cannot store the final checkpoint")
		}
		return nil
	})
}

// noteRetries stores the subscription's retry limit if it has changed.
func (r *runner) noteRetries(ctx context.Context) {
	want := r.sub.retries(new(event.Event))
	_, err := kv.Change(ctx, r.registry.Checkpoints.Bucket, kv.RetriesKey(r.sub.Name), func(n *int, found bool) bool {
		same := found && *n == want
		*n = want
		return !same
	})
	if err != nil {
		r.log.Debug().Err(err).Msg("cannot store the subscription's retry limit; operators will not see it")
	}
}
