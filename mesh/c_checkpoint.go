package mesh

import (
	"context"
	"time"

	"jetmesh/internal/engine/bus"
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
