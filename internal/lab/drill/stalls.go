//go:build unix

package drill

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/drill/workload"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// stalledAfter is how long work may make no progress before doctor must name it.
const stalledAfter = time.Minute

var causedStalls = []string{workload.StallHung, workload.StallSlot, workload.StallPaused, workload.StallAbsent, workload.StallKey}

// A queue is the open work of one consumer in one database.
type queue struct{ Database, Consumer string }

// A queueState changes whenever an event of the queue makes progress.
type queueState struct {
	Open    int
	Changed int64 // microseconds since the epoch
}

// A stallWatch detects queues that make no progress after the faults have stopped.
type stallWatch struct {
	states   map[queue]queueState
	since    map[queue]time.Time
	examined map[queue]bool
}

// update records the queues' states, and returns the newly stalled queues. It returns each queue only once.
func (w *stallWatch) update(states map[queue]queueState, now time.Time) (stalled []queue) {
	for q, state := range states {
		if before, known := w.states[q]; !known || before != state {
			w.since[q] = now
		}
		if now.Sub(w.since[q]) > stalledAfter && !w.examined[q] {
			w.examined[q] = true
			stalled = append(stalled, q)
		}
	}
	w.states = states
	return stalled
}

func newStallWatch() *stallWatch {
	return &stallWatch{since: map[queue]time.Time{}, examined: map[queue]bool{}}
}

// watchStalls runs settle, and runs doctor for each queue that stalls meanwhile, including the stalls that the drill
// causes. It returns a line for each stall that doctor reported, and adds a finding for each stall that it missed.
func (d *drill) watchStalls(ctx context.Context, settle func(context.Context) error) (named []string, err error) {
	expected := map[queue]bool{}
	if d.cfg.Stalls {
		if err := d.causeStalls(ctx); err != nil {
			return nil, fmt.Errorf("drill: cause stalls: %w", err)
		}
		for _, consumer := range causedStalls {
			expected[queue{eventsDB, consumer}] = true
		}
	}
	settled := make(chan error, 1)
	go func() { settled <- settle(ctx) }()
	w, deadline := newStallWatch(), time.Now().Add(3*stalledAfter)
	for len(settled) == 0 || len(expected) > 0 && time.Now().Before(deadline) && ctx.Err() == nil {
		retry.Sleep(ctx, 500*time.Millisecond)
		states, err := d.queues(ctx)
		if err != nil {
			continue
		}
		for _, q := range w.update(states, time.Now()) {
			delete(expected, q)
			stall := fmt.Sprintf("%s in database %s stalled with %d events", q.Consumer, q.Database, states[q].Open)
			report, err := d.runDoctor(ctx, q.Database)
			if checks := checksNaming(report, q.Consumer); len(checks) > 0 {
				named = append(named, fmt.Sprintf("%s; named by %s", stall, strings.Join(checks, ", ")))
			} else if err != nil {
				d.addFinding(Finding{Rule: "stall", Text: fmt.Sprintf("%s, and doctor failed: %v", stall, err)})
			} else {
				d.addFinding(Finding{Rule: "stall", Text: stall + ", and doctor does not name it"})
			}
		}
	}
	for q := range expected {
		d.addFinding(Finding{Rule: "fault", Text: q.Consumer + " was to stall, and did not"})
	}
	slices.Sort(named)
	return named, <-settled
}

// queues leaves out the events that wait for the drill's replay, since its job can queue behind other jobs.
func (d *drill) queues(ctx context.Context) (map[queue]queueState, error) {
	rows, err := queryAll[struct {
		Database, Consumer string
		Open               int
		Changed            int64
	}](ctx, d, `select current_database()::text, consumer, count(*), (extract(epoch from max(since)) * 1e6)::bigint
		from `+openWork+` where since <= now() group by consumer`, d.ownerStarted.Load(), false)
	states := map[queue]queueState{}
	for _, r := range rows {
		states[queue{r.Database, r.Consumer}] = queueState{r.Open, r.Changed}
	}
	return states, err
}

// checksNaming lists the checks that report a problem of the consumer. General warnings do not count: a drill always has dead letters.
func checksNaming(report doctor.Report, consumer string) []string {
	checks := map[string]bool{}
	for _, f := range report.Findings {
		withinTimeout := consumer == workload.StallHung && f.Check == "outbox.stalled" // no problem yet, but doctor must show the run
		if (f.Level != doctor.OK || withinTimeout) && (f.Subject == consumer || strings.Contains(f.Found, consumer)) {
			checks[f.Check] = true
		}
	}
	return slices.Sorted(maps.Keys(checks))
}

// runDoctor runs `jetmesh doctor` and parses its report.
func (d *drill) runDoctor(ctx context.Context, database string) (report doctor.Report, err error) {
	cmd := exec.CommandContext(ctx, d.jetmesh, "doctor", "-o", "json")
	cmd.Env = append(os.Environ(), "JETMESH_DATABASE_URL="+d.servers.postgres.URL(database), "JETMESH_NATS_URL="+d.servers.natsURL())
	out, err := cmd.Output()
	if len(out) == 0 { // with output, a non-zero exit code only means that doctor found a problem
		return report, err
	}

	if err := os.WriteFile(filepath.Join(d.dir, "doctor-"+database+".json"), out, 0o600); err != nil {
		return report, err
	}
	return report, json.Unmarshal(out, &report)
}

// causeStalls writes events for the consumers of causedStalls.
func (d *drill) causeStalls(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		// Retry, because NATS may still be recovering from a wipe or electing a leader.
		_, err := engine.Of(d.servers.mesh).Registry.PauseSubscription(ctx, workload.StallPaused, time.Now().Add(time.Hour), "")
		if err == nil {
			break
		}
		retry.Sleep(ctx, 250*time.Millisecond)
		if ctx.Err() != nil {
			return err
		}
	}
	event := func(consumer, key string) mesh.Event {
		return mesh.Event{Consumer: consumer, Type: workload.EventType, AggregateType: "stall", AggregateID: "1", IdempotencyKey: key, Payload: []byte("{}")}
	}
	const takenKey = "stall:taken"
	scheduled := event(workload.StallKey, takenKey)
	scheduled.NotBefore = time.Now()
	events := []mesh.Event{
		scheduled, event(workload.StallAbsent, takenKey), event(workload.StallHung, ""), event(workload.StallPaused, ""),
		event(workload.StallSlot, ""), event(workload.StallSlot, ""),
	}
	conn, err := pgx.Connect(ctx, d.servers.databaseURL()) // the last fault may have broken the pool's connections
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		for _, e := range events {
			if _, err := outbox.New(nil).Write(ctx, tx, e); err != nil {
				return err
			}
		}
		return nil
	})
}
