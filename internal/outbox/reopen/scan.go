package reopen

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/marks"
	"jetmesh/internal/outbox/store"
)

// stepDuration is how long the scans run between two reports of their progress.
const stepDuration = time.Second

// A scan reads all rows of one consumer, and reopens the lost ones. If the session ends first, the next one begins anew.
type scan struct {
	loss    *marks.Loss
	owner   string
	ordered bool

	after    int64 // the last seq read
	rowsRead int
	report   marks.Reopened
	done     bool
}

// startScans gives each part without a report a scan, and drops the other scans.
func (r *Repairer) startScans(ctx context.Context, parts []Part) error {
	r.scans = slices.DeleteFunc(r.scans, func(s *scan) bool {
		return !slices.ContainsFunc(parts, func(p Part) bool { return p.Report == nil && isSameRepair(p.Loss, s.loss) })
	})
	var started []*scan
	var consumers []string
	for _, p := range parts {
		l := p.Loss
		if p.Report != nil || slices.ContainsFunc(r.scans, func(s *scan) bool { return isSameRepair(l, s.loss) }) {
			continue
		}
		owner, _, err := engine.Of(r.Mesh).Registry.Owner(ctx, l.Consumer)
		if err != nil {
			return err
		}
		if owner.Ordered && !r.IsStopped(l.Consumer) {
			continue // the relay has yet to notice that the owner is ordered
		}
		started = append(started, &scan{loss: l, owner: cmp.Or(owner.Subscription, l.Subscription), ordered: owner.Ordered})
		consumers = append(consumers, l.Consumer)
	}
	if len(started) == 0 {
		return nil
	}
	fence, err := r.AwaitOutcomes(ctx, consumers)
	if err != nil {
		return err
	}
	for _, s := range started {
		s.report.At = r.Mesh.Now().UTC()
		if s.ordered {
			s.report.Fence = fence
		}
	}
	r.scans = append(r.scans, started...)
	return nil
}

// advanceScans lets the scans take turns, so that a short one never waits for a long one. One that fails rests until the
// next step.
func (r *Repairer) advanceScans(ctx context.Context) (failures error) {
	running := slices.DeleteFunc(slices.Clone(r.scans), func(s *scan) bool { return s.done })
	for end := time.Now().Add(stepDuration); len(running) > 0 && time.Now().Before(end); {
		next := slices.MinFunc(running, func(a, b *scan) int { return cmp.Compare(a.served(), b.served()) })
		err := r.advance(ctx, next)
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("reopen the events of %s: %w", next.loss.Consumer, err))
		}
		if err != nil || next.done {
			running = slices.DeleteFunc(running, func(s *scan) bool { return s == next })
		}
	}
	return failures
}

// served weighs the turns that a scan has had. An ordered owner stands still, so its scan gets most of them.
func (s *scan) served() int {
	const orderedShare = 20
	if s.ordered {
		return s.rowsRead / orderedShare
	}
	return s.rowsRead
}

// advance reads a scan's next batch of rows. It is safe to repeat after an error.
func (r *Repairer) advance(ctx context.Context, s *scan) error {
	began := time.Now()
	rows, last, more, err := r.findLost(ctx, s.loss, s.after)
	if err != nil {
		return err
	}
	if rows, err = r.withoutSuperseded(ctx, rows); err != nil {
		return err
	}
	// Ask before the first rows are reopened, and again if the retention has run out meanwhile.
	if s.after == 0 || !more && r.Mesh.Now().Sub(s.loss.Since) >= r.Retention {
		if s.report.Purged, err = r.mayBePurged(ctx, s.loss); err != nil {
			return err
		}
	}
	reopened, err := r.reopenRows(ctx, s.owner, s.ordered, rows)
	if err != nil {
		return err
	}
	for _, row := range rows {
		if _, found := slices.BinarySearch(reopened, row.Seq); found || row.wasReopened(s.loss) {
			s.report.Events++
			s.report.Waiting++
			s.report.First = cmp.Or(s.report.First, row.Seq)
			s.report.Last = row.Seq
		}
	}
	s.after = last
	s.rowsRead += reopenBatch
	s.done = !more
	if s.done {
		r.Log.Info().Str("consumer", s.loss.Consumer).Int("events", s.report.Events).Msg("sending events again to a subscriber whose database was restored")
	}
	return store.Throttle(ctx, time.Since(began)/4)
}

// reportTo notes the scan's progress or result in the stored loss.
func (s *scan) reportTo(l *marks.Loss, sources []string) {
	if s.done {
		l.SetReport(sources, s.report)
	} else if part := l.AskedOf(sources); part != nil {
		part.RowsRead = s.rowsRead
	}
}
