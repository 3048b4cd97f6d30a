//go:build unix

package drill

import (
	"context"
	"time"

	"jetmesh/internal/lab/drill/workload"
	"jetmesh/internal/retry"
)

// openWork selects the events that are not finished. $1 says whether the late owner has started.
// $2 says whether to include the exhausted events that only wait for the drill's next replay.
//
// A command is open until the outbox knows that it has ended. If a truncate came earlier, the next wipe would lose it.
const openWork = `(
	select consumer, updated_at as since from mesh.outbox
	where status in ('pending', 'dispatching')
		or status = 'failed' and (next_retry_at is not null or consumer = '` + workload.HoldingSubscriber + `' or $2 and consumer = '` + workload.Replayed + `')
		or consumer = 'jetmesh-commands' and status <> 'failed' and command_ended is not true
		or $1 and unowned
	union all
	select consumer, not_before from mesh.scheduled where not_before <= now() or id not in (` + purgeTimers + `)
	union all` + uncopiedEvents + `
) work`

// count returns the numbers of settled and unsettled events. Settled events include the truncated rows.
func (d *drill) count(ctx context.Context) (settled, open int, err error) {
	const judged = ` where consumer not like '` + workload.StallPrefix + `%')`
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	counts, err := queryAll[struct{ Written, Open int }](ctx, d, `select
		(select count(*) from drill_removed) + (select count(*) from (`+uncopiedEvents+`) uncopied`+judged+` +
		(select count(*) from mesh.outbox`+judged+` + (select count(*) from mesh.scheduled`+judged+`,
		(select count(*) from `+openWork+judged, d.ownerStarted.Load(), true)
	for _, c := range counts {
		settled += c.Written - c.Open
		open += c.Open
	}
	return settled, open, err
}

// settle waits for all events to settle. Events that remain are not an error here: the oracle reports them.
func (d *drill) settle(ctx context.Context) error {
	idleTimeout := settleIdleTimeout
	if d.unsettled { // a truncate has already waited for these events
		idleTimeout = progressInterval
	}
	left, err := d.awaitSettled(ctx, idleTimeout)
	if err == nil {
		err = d.purgeFlows(ctx)
	}
	if err == nil && left == 0 {
		left, err = d.awaitSettled(ctx, idleTimeout)
	}
	if left > 0 {
		d.logf("%d events do not settle", left)
	}
	return err
}

// awaitSettled waits until every row is terminal, every outcome is applied and every webhook is delivered. It gives up
// after idleTimeout without progress, and returns how many items are left.
func (d *drill) awaitSettled(ctx context.Context, idleTimeout time.Duration) (left int, err error) {
	since, begun := time.Now(), time.Now()
	for {
		open, err := d.countUnseen(ctx) // first, because what a relay notices becomes open work
		if err == nil && open == 0 {
			open, err = d.countUntapped(ctx)
		}
		if err == nil {
			var seen int
			_, seen, err = d.count(ctx)
			open += seen
		}
		if err == nil && open == 0 {
			open, err = d.servers.pendingOutcomes(ctx)
		}
		if err == nil && open == 0 {
			open, err = d.openWebhooks(ctx)
		}
		switch {
		case ctx.Err() != nil:
			return 0, ctx.Err()
		case err != nil:
		case open == 0:
			return 0, nil
		case open < left || left == 0: // compared with the latest count, not the lowest: rows, outcomes and webhooks take turns
			left = open
			since = time.Now()
		default:
			left = open
		}
		if time.Since(since) > idleTimeout || time.Since(begun) > settleTimeout {
			return max(left, 1), nil // at least 1, even if every query failed
		}
		retry.Sleep(ctx, 250*time.Millisecond)
	}
}
