package relay

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/mesh"
)

// reportFailover writes an event for each consumer of $1 whose flows this database runs or answers.
const reportFailover = `
select {{schema}}.write(c, '` + flowstate.TypeFailover + `', 'flow', c, $2::text::jsonb) from unnest($1::text[]) c
where c in (select consumer from {{schema}}.scheduled where event_type = '` + flowstate.TypeTimer + `')
	or exists (select from {{schema}}.outbox where consumer = c and event_type = any($3))`

// tellFlows lets the flows that were open while the database lost commits check their steps with their participants.
func (r *recovery) tellFlows(ctx context.Context, owners []mesh.Durable, earlier dbCheckpoint) error {
	var consumers []string
	for _, d := range owners {
		consumers = append(consumers, d.Consumers...)
	}
	consumers = slices.DeleteFunc(consumers, func(c string) bool { return !strings.HasPrefix(c, flowstate.Consumer("")) })
	if len(consumers) == 0 {
		return nil
	}
	var now, lastWrite time.Time
	err := r.db.QueryRow(ctx, r.cfg.Schema.SQL(`select now(), coalesce((select created_at from {{schema}}.outbox order by seq desc limit 1), 'epoch')`)).Scan(&now, &lastWrite)
	if err != nil {
		return fmt.Errorf("read the time of the last event: %w", err)
	}
	// The last renewal of the lease that has survived is the last commit that is known to have.
	from, l := lastWrite, r.lease
	if l.previousEnd != nil {
		from = l.previousEnd.Add(-r.tuning.Lease)
	}
	if checked := earlier.Database.Lease.Add(-r.tuning.Lease); (l.previousEnd == nil || l.epoch > earlier.Epoch+1) && checked.Before(from) {
		from = checked // that write or renewal may be from after the failover
	}
	to := r.m.Now()
	payload, err := json.Marshal(flowstate.Failover{From: to.Add(from.Sub(now)), To: to})
	if err == nil {
		types := []string{flowstate.TypeReplied, flowstate.TypeRefused, flowstate.TypeUndone, flowstate.TypeTimer}
		_, err = r.db.Exec(ctx, r.cfg.Schema.SQL(reportFailover), consumers, string(payload), types)
	}
	if err != nil {
		return fmt.Errorf("tell flows of the lost transactions: %w", err)
	}
	return nil
}
