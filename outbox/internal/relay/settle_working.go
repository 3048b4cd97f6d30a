package relay

import (
	"time"

	"jetmesh/mesh"
	"jetmesh/outbox/internal/store"
)

// showWorking says in the rows who works on events whose handler runs for long. A row that is locked or settled goes without.
const showWorking = `
update {{schema}}.outbox o set locked_by = u.instance, locked_at = u.started_at
from unnest($1::uuid[], $2::int[], $3::int[], $4::text[], $5::timestamptz[]) as u (id, generation, attempt, instance, started_at)
where o.id = u.id and o.generation = u.generation and o.attempt < u.attempt and o.status in ('pending', 'dispatching', 'failed')
	and o.seq in (select l.seq from {{schema}}.outbox l where l.id = any($1) for update skip locked)`

// workingColumns are the arguments of showWorking.
type workingColumns struct {
	ids                   []string
	generations, attempts []int
	instances             []string
	started               []time.Time
}

func (c *workingColumns) add(o *mesh.Outcome, instance string) {
	c.ids, c.instances, c.started = append(c.ids, o.EventID), append(c.instances, instance), append(c.started, o.StartedAt)
	c.generations, c.attempts = append(c.generations, o.Working.Generation), append(c.attempts, o.Working.Attempt)
}

func (c *workingColumns) args() []any {
	return []any{store.UUIDs(c.ids), c.generations, c.attempts, c.instances, c.started}
}
