package relay

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"
	"golang.org/x/time/rate"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/outbox/tapcopy"
)

// tapCopies runs the copier of taps in a session. It implements [tapcopy.Session].
type tapCopies struct {
	s        *session
	progress *readProgress
	watcher  *routeWatcher
	faults   rate.Sometimes
}

func (s *session) newTapCopies(progress *readProgress) *tapCopies {
	t := &tapCopies{s: s, progress: progress, faults: rate.Sometimes{Interval: 30 * time.Second}}
	s.copier = tapcopy.New(t, tapcopy.Config{DB: s.db, Mesh: s.m, Schema: s.cfg.Schema, PollInterval: s.cfg.PollInterval, Retention: s.cfg.Retention, Logger: s.log})
	return t
}

func (t *tapCopies) tapsLoop(ctx context.Context) error {
	t.s.copier.Run(ctx)
	return nil
}

// tellCopier returns the rows that may be sent. A replay that was never sent waits for its copies; a later scan finds it again.
func (r *reader) tellCopier(ctx context.Context, items []*item) []*item {
	for _, it := range items {
		r.copier.Saw(it.event.Consumer, it.seq)
	}
	if uncopied := r.copyReplays(ctx, items); len(uncopied) > 0 {
		return slices.DeleteFunc(slices.Clone(items), func(it *item) bool { return uncopied[it] })
	}
	return items
}

// copyReplays makes the copies that taps lack of the replays among items. If that fails, it returns the replays that must wait.
func (r *reader) copyReplays(ctx context.Context, items []*item) (uncopied map[*item]bool) {
	var replays []tapcopy.Replay
	uncopied = map[*item]bool{}
	for _, it := range items {
		if it.publishable && it.event.Generation > 0 && r.copier.Saw(it.event.Consumer, it.seq) {
			replays = append(replays, tapcopy.Replay{Consumer: it.event.Consumer, ID: it.event.ID, Seq: it.seq})
			uncopied[it] = !it.publishedBefore && (it.tracked == store.TrackReplay || it.tracked == store.TrackHeld)
		}
	}
	if r.copier.CopyReplayed(ctx, replays) == nil {
		return nil
	}
	return uncopied
}

func (t *tapCopies) Begin(first string, lockTimeout time.Duration) *pgx.Batch {
	return t.s.lease.fencedAfter(first, lockTimeout)
}

func (t *tapCopies) Commit(ctx context.Context, batch *pgx.Batch) error {
	return t.s.lease.commit(ctx, batch)
}

// Read takes the cursor first, because the reader adds a gap before it moves past it.
func (t *tapCopies) Read() (cursor int64, open []tapcopy.Range) {
	cursor = t.progress.progress.Load()
	from, to := t.progress.seqGaps.ranges()
	for i := range from {
		if from[i] <= cursor {
			open = append(open, tapcopy.Range{First: from[i], Last: min(to[i], cursor)})
		}
	}
	return cursor, open
}

func (t *tapCopies) Copied() { t.s.wake.signalNewRows() }

func (t *tapCopies) SourcesChanged(ctx context.Context) {
	_ = t.watcher.refresh(ctx, true) // routesLoop lists again, and reports a failure that lasts
}

func (t *tapCopies) ClockBehind() time.Duration { return t.s.clock.exactlyBehind(t.s.m.Now()) }

func (t *tapCopies) Owns(source string) bool { return t.s.owns(source) }

func (t *tapCopies) Skip(ctx context.Context, ids []string, reason string) error {
	return t.s.host.Skip(ctx, ids, reason)
}

func (t *tapCopies) Note(task string, err error) {
	if errors.Is(err, context.Canceled) {
		return
	}
	t.s.health.tasks.Note(task, err)
	if err != nil {
		t.faults.Do(func() {
			t.s.logFault(zerolog.WarnLevel, err).Msg("taps and webhook endpoints get no new events, retrying")
		})
	}
}
