//go:build unix

package drill

import (
	"context"
	"time"

	"jetmesh/internal/lab/drill/workload"
	"jetmesh/internal/retry"
)

// openWork selects the events that still have to go on. $1 says that the late owner has started.
//
// A command is open until the outbox knows that it has ended: a truncate before that would lose it with the next wipe.
const openWork = `(
	select consumer, updated_at as since from mesh.outbox
	where status in ('pending', 'dispatching')
		or status = 'failed' and (next_retry_at is not null or consumer = '` + workload.Replayed + `')
		or consumer = 'jetmesh-commands' and status <> 'failed' and command_ended is not true
		or $1 and unowned
	union all
	select consumer, not_before from mesh.scheduled
) work`

// count tells how many events are settled, those that a truncate removed among them, and how many are not.
func (d *drill) count(ctx context.Context) (settled, open int, err error) {
	const judged = ` where consumer not like '` + workload.StallPrefix + `%')`
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	counts, err := all[struct{ Written, Open int }](ctx, d, `select
		(select count(*) from drill_removed) + (select count(*) from mesh.outbox`+judged+` + (select count(*) from mesh.scheduled`+judged+`,
		(select count(*) from `+openWork+judged, d.ownerStarted.Load())
	for _, c := range counts {
		settled, open = settled+c.Written-c.Open, open+c.Open
	}
	return settled, open, err
}

// settle waits for everything to settle. If it does not, the oracle says which.
func (d *drill) settle(ctx context.Context) error {
	patience := settlePatience
	if d.unsettled { // a truncate has waited for them already
		patience = progressEvery
	}
	left, err := d.awaitSettled(ctx, patience)
	if left > 0 {
		d.say("%d events do not settle", left)
	}
	return err
}

// awaitSettled waits until every row is terminal, every outcome has reached its outbox and every webhook its receiver, for as long as
// it goes on, and returns how many are left.
func (d *drill) awaitSettled(ctx context.Context, patience time.Duration) (left int, err error) {
	least, since, begun := 0, time.Now(), time.Now()
	for first := true; ; first = false {
		_, open, err := d.count(ctx)
		if err == nil && open == 0 {
			open, err = d.servers.outcomes(ctx)
		}
		if err == nil && open == 0 {
			var missing []time.Time
			missing, err = d.missingWebhooks(ctx)
			open = len(missing) + len(d.wipesToRestore())
		}
		switch {
		case ctx.Err() != nil:
			return 0, ctx.Err()
		case err != nil:
		case open == 0:
			return 0, nil
		case first || open < least:
			least, since = open, time.Now()
		}
		if time.Since(since) > patience || time.Since(begun) > settleAtMost {
			return max(least, 1), nil // one, where the servers did not tell
		}
		retry.Sleep(ctx, 250*time.Millisecond)
	}
}
