//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/drill/workload"
	"jetmesh/internal/retry"
)

const traceInterval = 3 * time.Second

// TraceCounts counts the traces across outboxes.
type TraceCounts struct {
	Complete int // found the events of both databases
	Partial  int // lacked events, and said what could not be asked
}

// A crossing is an aggregate with an event in each of checkedDBs.
type crossing struct {
	aggregate string
	events    [2]string // ids, in the order of checkedDBs
	sources   [2]string // ids of the outboxes
}

// findCrossing returns a recent flow that has events in both outboxes.
func (d *drill) findCrossing(ctx context.Context) (c crossing, err error) {
	rows, _ := d.servers.pools[secondDB].Query(ctx, `select aggregate_id from (select aggregate_id from mesh.outbox order by seq desc limit 500) recent
		where aggregate_id like '`+workload.FlowPrefix+`%'`) // CollectRows returns the error
	aggregates, err := pgx.CollectRows(rows, pgx.RowTo[string])
	for i := 0; i < len(checkedDBs) && err == nil; i++ {
		err = d.servers.pools[checkedDBs[i]].QueryRow(ctx, `select aggregate_id, id::text, (select source_id::text from mesh.meta)
			from mesh.outbox where aggregate_id = any($1) limit 1`, aggregates).Scan(&c.aggregate, &c.events[i], &c.sources[i])
		aggregates = []string{c.aggregate}
	}
	return c, err
}

// check reports whether a trace has both events. It returns an error if the trace lacks one without saying so.
func (c crossing) check(trace client.Trace) (complete bool, err error) {
	complete = true
	for i, id := range c.events {
		found := false
		for _, item := range trace.Items {
			found = found || item.EventId == id
		}
		at := slices.IndexFunc(trace.Asked, func(a client.OutboxAnswer) bool { return a.Source == c.sources[i] })
		switch {
		case found:
		case at < 0:
			err = fmt.Errorf("the trace of %s lacks event %s, and does not name the outbox of database %s", c.aggregate, id, checkedDBs[i])
		case trace.Asked[at].Answered && len(trace.Incomplete) == 0:
			err = fmt.Errorf("the trace of %s lacks event %s, although outbox %s answered", c.aggregate, id, trace.Asked[at].Name)
		}
		complete = complete && found
	}
	return complete, err
}

// trace traces a flow in all outboxes through one admin server, and checks the answer.
func (d *drill) trace(ctx context.Context, api *client.Client) (complete bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	c, err := d.findCrossing(ctx)
	if err != nil {
		return false, fmt.Errorf("find a flow with events in both databases: %w", err)
	}
	trace, err := api.Trace(client.WithOutbox(ctx, client.AllOutboxes), c.aggregate)
	if err != nil {
		return false, err
	}
	complete, wrong := c.check(trace)
	if wrong != nil {
		// A truncate or a failover may have removed an event meanwhile.
		kept, err := queryAll[struct{ ID string }](ctx, d, `select id::text from mesh.outbox where id = any($1)`, c.events[:])
		if err == nil && len(kept) == len(c.events) {
			d.addFinding(Finding{Rule: "trace", Text: fmt.Sprintf("at %s, %v", time.Since(d.begun).Round(time.Second), wrong)})
		}
		return false, wrong
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if complete {
		d.traces.Complete++
	} else {
		d.traces.Partial++
	}
	return complete, nil
}

// runTraces traces flows through the first admin server until stop is called. Faults may fail a request.
func (d *drill) runTraces(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	all.Go(func() {
		for retry.Sleep(ctx, traceInterval) == nil {
			api, err := d.login(ctx, admins[0])
			if err != nil {
				continue
			}
			for _, err = d.trace(ctx, api); err == nil; _, err = d.trace(ctx, api) {
				retry.Sleep(ctx, traceInterval)
			}
			api.Close()
		}
	})
	return func() { cancel(); all.Wait() }
}

// checkTraces requires a complete trace after the faults, and a partial one while the second admin server is frozen.
func (d *drill) checkTraces(ctx context.Context) error {
	d.awaitTrace(ctx, true)
	d.processes[admins[1]].signal(syscall.SIGSTOP)
	d.awaitTrace(ctx, false)
	d.processes[admins[1]].signal(syscall.SIGCONT)
	return ctx.Err()
}

func (d *drill) awaitTrace(ctx context.Context, wantComplete bool) {
	attempt := func() error {
		api, err := d.login(ctx, admins[0])
		if err != nil {
			return err
		}
		defer api.Close()
		complete, err := d.trace(ctx, api)
		if err == nil && complete != wantComplete {
			return fmt.Errorf("a trace has the events of both databases: %t, want %t", complete, wantComplete)
		}
		return err
	}
	err := attempt()
	for began := time.Now(); err != nil && time.Since(began) < jobTimeout; err = attempt() {
		if errors.Is(err, pgx.ErrNoRows) || retry.Sleep(ctx, time.Second) != nil {
			return // no flow ran after the last truncate, or the drill was interrupted
		}
	}
	if err != nil {
		d.addFinding(Finding{Rule: "trace", Text: fmt.Sprintf("after the faults: %v", err)})
	}
}
