package overview

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/audit"
	"jetmesh/admin/internal/charts"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/render"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/pg/pgoutage"
	"jetmesh/internal/pg/readcommitted"
)

var chartRanges = map[string]struct{ length, step time.Duration }{
	"1h": {time.Hour, time.Minute}, "24h": {24 * time.Hour, 10 * time.Minute}, "7d": {charts.Retention, time.Hour},
}

func (s *Handlers) chartStore() charts.Store {
	return charts.Store{DB: readcommitted.DB{Pool: s.DB}, Schema: s.Schema}
}

// GetCharts returns failures and latency over an hour, a day or a week, with marks for replays and pauses.
func (s *Handlers) GetCharts(ctx context.Context, r handler.In[client.GetChartsParams, handler.None]) (handler.Out, error) {
	span, now := chartRanges[cmp.Or(string(r.Params.Range), "1h")], s.Now().UTC()
	from := now.Add(-span.length).Truncate(span.step).Add(span.step)
	points, err := s.chartStore().Points(ctx, from, span.step)
	if err != nil {
		return handler.Out{}, err
	}
	marks, err := s.chartStore().Marks(ctx, from, span.step)
	if err != nil {
		return handler.Out{}, err
	}
	answer := client.Charts{From: from, To: now, StepSeconds: int(span.step.Seconds()), Points: []client.ChartPoint{}, Marks: []client.ChartMark{}}
	for _, p := range points {
		point := client.ChartPoint{At: p.At}
		if f := p.Failures; f != nil {
			point.Retrying, point.Exhausted = &f.Retrying, &f.Exhausted
			point.Planned = f.Retrying - f.Failing
		}
		if p.Latency.Count() > 0 {
			point.LatencyP50Ms = render.Millis(p.Latency.Percentile(0.5))
			point.LatencyP95Ms = render.Millis(p.Latency.Percentile(0.95))
		}
		answer.Points = append(answer.Points, point)
	}
	for _, m := range marks {
		mark := client.ChartMark{At: m.At.UTC(), Kind: m.Kind}
		if access.ActorOf(ctx).May("outbox:subscription:view") {
			mark.Subscription = m.Subscription
		}
		answer.Marks = append(answer.Marks, mark)
	}
	return handler.Out{Body: answer}, nil
}

// A chartRecorder stores the figures of each snapshot for the charts, and turns audit entries into marks on their time
// axis.
type chartRecorder struct {
	s   *Handlers
	log zerolog.Logger

	snapshots chan snapshot.Snapshot
	recorder  charts.Recorder
	nextEntry uint64 // sequence of the next audit entry to read
}

func newChartRecorder(s *Handlers, log zerolog.Logger) *chartRecorder {
	return &chartRecorder{s: s, log: log, snapshots: make(chan snapshot.Snapshot, 1), recorder: charts.Recorder{Store: s.chartStore()}}
}

// enqueue hands a snapshot to the recorder, or drops it if the recorder is busy, so that recording cannot delay the
// overview.
func (c *chartRecorder) enqueue(_ context.Context, snap *snapshot.Snapshot) {
	select {
	case c.snapshots <- *snap:
	default:
	}
}

func (c *chartRecorder) run(ctx context.Context) error {
	failing := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case snap := <-c.snapshots:
			if !snap.IsCurrent(snapshot.PostgresServer) {
				continue
			}
			err := c.record(ctx, &snap)
			if err != nil && !failing && ctx.Err() == nil {
				pgoutage.Retry(c.log, c.s.DB, err).Msg("cannot record the console's charts; retrying")
			}
			failing = err != nil
		}
	}
}

func (c *chartRecorder) record(ctx context.Context, snap *snapshot.Snapshot) error {
	ctx, cancel := context.WithTimeout(ctx, snapshot.IdleInterval)
	defer cancel()
	if err := c.recorder.Record(ctx, snap.At, snap.LastSeq, c.s.failureCounts(snap)); err != nil || !snap.IsCurrent(snapshot.NATSServer) {
		return err
	}
	marks, next, err := c.newMarks(ctx)
	if err != nil {
		c.log.Debug().Err(err).Msg("cannot read the audit log for the charts' marks")
		return nil
	}
	if err := c.recorder.Store.AddMarks(ctx, marks); err != nil {
		return err
	}
	c.nextEntry = next
	return nil
}

// failureCounts counts the overview's failing events. It returns nil while the failures at webhook endpoints, which only NATS holds, are unknown.
func (s *Handlers) failureCounts(snap *snapshot.Snapshot) *charts.Failures {
	if _, away := snap.Unreachable[snapshot.NATSServer]; away || s.Failures.Freshness().Stale {
		return nil
	}
	all := snap.Tally(s.Failures).Totals(snap).All
	return &charts.Failures{Retrying: all.Retrying, Exhausted: all.Exhausted, Failing: all.Retrying - all.Planned}
}

// newMarks returns the chart marks (replays, pauses, resumes) for new audit entries. It reads the audit log, because
// that also has the actions of other servers.
func (c *chartRecorder) newMarks(ctx context.Context) (marks []charts.Mark, next uint64, err error) {
	stream, err := c.s.Mesh.JetStream().Stream(ctx, c.s.Mesh.Names.AuditStream())
	if err != nil {
		return nil, 0, fmt.Errorf("admin: open the audit log: %w", err)
	}
	state := stream.CachedInfo().State
	next = state.LastSeq + 1
	from := max(c.nextEntry, state.FirstSeq, next-min(next, audit.MaxBatch), 1)
	if from >= next {
		return nil, next, nil
	}
	err = c.s.Audit.Read(ctx, from, next, func(e client.AuditEntry) {
		if mark, ok := markOf(&e); ok && time.Since(e.At) < charts.Retention {
			marks = append(marks, mark)
		}
	})
	return marks, next, err
}

func markOf(e *client.AuditEntry) (charts.Mark, bool) {
	if e.Outcome != audit.OutcomeOK || e.Code != "" || e.DryRun {
		return charts.Mark{}, false
	}
	switch e.Action {
	case "pauseSubscription":
		return charts.Mark{At: e.At, Kind: "pause", Subscription: e.Target}, true
	case "resumeSubscription":
		return charts.Mark{At: e.At, Kind: "resume", Subscription: e.Target}, true
	case "replayEvent", "replayEvents", "replaceEvent", "replayDeadLetter", "replayDeadLetters", "replayToWebhookEndpoint":
		return charts.Mark{At: e.At, Kind: "replay"}, true
	}
	return charts.Mark{}, false
}
