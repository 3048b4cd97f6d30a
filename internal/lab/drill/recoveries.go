//go:build unix

package drill

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"jetmesh/internal/retry"
)

const (
	checkpointKey = "mesh.database" // in the metadata of an outbox's outcomes durable
	recoverySlack = 5 * time.Second // the product allows for the differences between clocks
)

// A checkpoint is the state of its database that a relay has stored in NATS.
type checkpoint struct {
	Timeline string
	Asked    time.Time // the database has every commit before this time
}

// recoveries holds the time from an outbox's last checkpoint before a failover to its first one after it. A relay
// cannot always tell when in that time commits were lost, and other faults can delay it for any time.
type recoveries struct {
	last  map[string]checkpoint // by outbox
	spans []span
}

// note takes the metadata that an outbox's outcomes durable had at the time now.
func (r *recoveries) note(source string, metadata map[string]string, now time.Time) {
	var stored struct{ Database checkpoint }
	if json.Unmarshal([]byte(metadata[checkpointKey]), &stored) != nil || stored.Database.Asked.IsZero() {
		return
	}
	if last, ok := r.last[source]; ok && last.Timeline != stored.Database.Timeline {
		r.spans = append(r.spans, span{last.Asked.Add(-recoverySlack), now.Add(recoverySlack)})
	}
	r.last[source] = stored.Database
}

// watchRecoveries reads the checkpoints of checkedDBs until stop is called.
func (d *drill) watchRecoveries(ctx context.Context) (stop func() []span, err error) {
	sources, err := queryAll[struct{ ID string }](ctx, d, `select source_id::text from mesh.meta`)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	m := d.servers.mesh
	r := recoveries{last: map[string]checkpoint{}}
	var all sync.WaitGroup
	all.Go(func() {
		for ; ctx.Err() == nil; retry.Sleep(ctx, time.Second) {
			for _, source := range sources {
				durable, err := m.JetStream().Consumer(ctx, m.Names.OutcomesStream(), m.Names.OutcomesDurable(source.ID))
				if err == nil { // faults may fail a request
					r.note(source.ID, durable.CachedInfo().Config.Metadata, time.Now())
				}
			}
		}
	})
	return func() []span {
		cancel()
		all.Wait()
		return r.spans
	}, nil
}
