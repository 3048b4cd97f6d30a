package relay

import (
	"time"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/outbox/store"
)

// recordRunning stores in each row which instance is running its long-running handler. It skips locked and settled
// rows. The case expression is for the planner, as in settleFirstSuccesses.
const recordRunning = `
update {{schema}}.outbox o set locked_by = u.instance, locked_at = u.started_at
from unnest($1::uuid[], $2::int[], $3::int[], $4::text[], $5::timestamptz[]) as u (id, generation, attempt, instance, started_at)
where o.id = u.id and case when o.generation = u.generation then o.attempt < u.attempt and o.status in ('pending', 'dispatching', 'failed') end` + skipLocked

// runningColumns are the arguments of recordRunning.
type runningColumns struct {
	ids                   []string
	generations, attempts []int
	instances             []string
	started               []time.Time
}

func (c *runningColumns) add(o *wire.Outcome, instance string) {
	c.ids = append(c.ids, o.EventID)
	c.instances = append(c.instances, instance)
	c.started = append(c.started, o.StartedAt)
	c.generations = append(c.generations, o.Working.Generation)
	c.attempts = append(c.attempts, o.Working.Attempt)
}

func (c *runningColumns) args() []any {
	return []any{store.UUIDs(c.ids), c.generations, c.attempts, c.instances, c.started}
}
