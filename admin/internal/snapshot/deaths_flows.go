package snapshot

import (
	"context"
	"errors"
	"fmt"
	"time"

	"jetmesh/admin/notify"
	"jetmesh/internal/flows/flowstate"
)

// flowCheckpointKey is [CheckpointKey] for flows. It is another key, because a stored checkpoint of sagas says nothing
// about flows. It is first written when a flow dies.
const flowCheckpointKey = "flow-deaths."

// pollFlows reports the flows that died since their checkpoint, or else within maxAge.
func (d *DeathWatcher) pollFlows(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*pollInterval)
	defer cancel()
	if ok, err := d.flows.Readable(ctx); !ok {
		return err
	}
	var now time.Time
	var anyProblem bool
	query := d.flows.Schema.SQL(`select now(), (select id from {{schema}}.flow where problem is not null order by id limit 1) is not null`)
	if err := d.db().QueryRow(ctx, query).Scan(&now, &anyProblem); err != nil {
		return fmt.Errorf("flow: look for dead flows: %w", err)
	}
	if !anyProblem {
		return nil
	}
	own, err := d.own.Read(ctx)
	if err != nil {
		return err
	}
	key := flowCheckpointKey + own.Current()
	checkpoint, revision, err := d.Load(ctx, key)
	if err != nil {
		return err
	}
	from := checkpoint.Add(-overlap)
	if oldest := now.Add(-maxAge); from.Before(oldest) {
		from = oldest
	}
	var upTo time.Time
	err = d.flows.Deaths(ctx, from, func(f *flowstate.Flow) error {
		err := d.notifier.NotifyPrograms(ctx, flowNotification(f))
		if err == nil {
			upTo = f.Since
		}
		return err
	})
	if err == nil && !upTo.IsZero() {
		upTo = now // or the last death would be reported again once its dedupe window ends
	}
	if !upTo.After(checkpoint) {
		return err
	}
	// After a timeout the progress is stored too, so that many deaths are reported over several polls.
	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	return errors.Join(err, d.Store(ctx, key, upTo, revision))
}

// flowNotification puts the number of the flow's timer in the dedupe key, because each death changes it.
func flowNotification(f *flowstate.Flow) notify.Notification {
	n := notify.Notification{
		Source: notify.SourceSagaDead, Key: fmt.Sprintf("%s:%s:%s:%d", notify.SourceSagaDead, f.Definition, f.ID, f.Timer), At: f.Since.UTC(),
		BusinessID: f.ID, Type: f.Definition, AggregateType: f.AggregateType, AggregateID: f.AggregateID, Status: string(f.State),
		TraceID: f.TraceID, ErrorCode: "flow_dead", ErrorMessage: f.Error,
	}
	if f.Erased { // otherwise the next erasure would find a text again
		n.ErrorMessage = ""
	}
	return n
}
