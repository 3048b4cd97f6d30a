package relay

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/flows/flowstate"
)

// reportFailover writes a failover event for each flow consumer in $1 that this database has used: the consumer has a
// scheduled timer, or an outbox row of one of the types $3.
const reportFailover = `
select {{schema}}.write(c, '` + flowstate.TypeFailover + `', 'flow', c, $2::text::jsonb) from unnest($1::text[]) c
where c in (select consumer from {{schema}}.scheduled where event_type = '` + flowstate.TypeTimer + `')
	or exists (select from {{schema}}.outbox where consumer = c and event_type = any($3))`

// notifyFlowsOfFailover writes failover events if a flow or a participant may have lost a commit. Each event names
// the period of the loss. Flows that were open in that period then check their steps with their participants.
func (r *recovery) notifyFlowsOfFailover(ctx context.Context, d *doubt, owners []meshtype.Durable, earlier dbCheckpoint) error {
	var consumers []string
	for _, d := range owners {
		consumers = append(consumers, d.Consumers...)
	}
	consumers = slices.DeleteFunc(consumers, func(c string) bool { return !strings.HasPrefix(c, flowstate.Consumer("")) })
	if len(consumers) == 0 {
		return nil
	}
	affected, err := r.affectsFlows(ctx, d)
	if err != nil || !affected {
		return err
	}
	var now, lastWrite time.Time
	err = r.db.QueryRow(ctx, r.cfg.Schema.SQL(`select now(), coalesce((select created_at from {{schema}}.outbox order by seq desc limit 1), 'epoch')`)).Scan(&now, &lastWrite)
	if err != nil {
		return fmt.Errorf("read the time of the last event: %w", err)
	}
	// The period starts at the last commit that is known to have survived. That is the last lease renewal in the
	// database or, if the lease was released, the last written event.
	from := lastWrite
	l := r.lease
	if l.previousEnd != nil {
		from = l.previousEnd.Add(-r.tuning.Lease)
	}
	if checked := earlier.Database.Lease.Add(-r.tuning.Lease); (l.previousEnd == nil || l.epoch > earlier.Epoch+1) && checked.Before(from) {
		from = checked // that event or renewal may postdate the failover, so start at the checkpoint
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

// affectsFlows reports whether a flow or a participant may have lost a commit. They also take events of other outboxes,
// of which this database has no rows, and nothing tells in which database a subscription commits. So the work of every
// subscription counts, except for owners whose events are all known to be settled here.
func (r *recovery) affectsFlows(ctx context.Context, d *doubt) (bool, error) {
	if d.lost || !d.sent.recorded {
		return true, nil
	}
	bus := engine.Of(r.m).Bus
	outcomes, err := bus.Open(ctx, r.m.Names.OutcomesStream())
	if err != nil {
		return false, err
	}
	onlyOutbox := outcomes.CachedInfo().State.Consumers == 1
	events, err := bus.Events(ctx)
	if err != nil {
		return false, err
	}
	var affected bool
	var listed int
	list := events.ListConsumers(ctx)
	for info := range list.Info() {
		listed++
		durable, ok := registry.DurableOf(info)
		settled := durable.Kind == meshtype.KindOwner && onlyOutbox && !d.inFlight
		affected = affected || ok && !settled && d.worked(info)
	}
	if err := list.Err(); err != nil {
		return false, fmt.Errorf("list the durables: %w", err)
	}
	return affected || listed < events.CachedInfo().State.Consumers, nil
}
