package relay

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/outbox/topiclog"
	"jetmesh/internal/retry"
)

// topics runs the log of published events in a session. It implements [topiclog.Session].
type topics struct {
	s      *session
	routes *routes
	log    *topiclog.Log
	lost   chan error // receives errLeaseLost if a transaction finds the lease taken over
}

func (s *session) newTopics(routes *routes) *topics {
	t := &topics{s: s, routes: routes, lost: make(chan error, 1)}
	t.log = topiclog.New(t, topiclog.Config{
		DB: s.db, Mesh: s.m, Schema: s.cfg.Schema, Source: s.sourceID, FormerSources: s.formerSources, Epoch: s.lease.epoch,
		PollInterval: s.cfg.PollInterval, Retention: s.cfg.TopicRetention, Metrics: &s.stats.topics, Tuning: s.tuning, Logger: s.log, Failures: &s.health.upkeep, Tasks: &s.health.tasks,
		CopyRetention: s.cfg.Retention, ScheduleHeld: &s.scheduleHold.held,
	})
	s.wake.topics = t.log
	return t
}

// topicsLoop maintains the log of published events until ctx ends or a transaction finds the lease taken over.
func (t *topics) topicsLoop(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() { t.log.Run(ctx) })
	wg.Go(func() { t.sampleIdle(ctx) })
	select {
	case err = <-t.lost:
		cancel()
	case <-ctx.Done():
	}
	wg.Wait()
	if err == nil && t.s.stopping() {
		t.log.Finish(ctx)
	}
	return err
}

// sampleIdle records which subscribers have no running process, so that `jetmesh doctor` can report them. At the
// default poll interval it runs once a minute.
func (t *topics) sampleIdle(ctx context.Context) {
	store := subscribers.Open(t.s.m.JetStream(), t.s.m.Names)
	for retry.Sleep(ctx, min(60*t.s.cfg.PollInterval, time.Minute)) == nil {
		t.routes.mu.Lock()
		durables := slices.Clone(t.routes.all)
		listed := t.routes.owners != nil
		t.routes.mu.Unlock()
		if !listed {
			continue
		}
		if err := store.SampleIdle(ctx, durables, t.s.m.Now()); err != nil && ctx.Err() == nil {
			t.s.log.Debug().Err(err).Msg("cannot record idle subscribers")
		}
	}
}

func (t *topics) Begin(first string, lockTimeout time.Duration) *pgx.Batch {
	return t.s.lease.fencedAfter(first, lockTimeout)
}

func (t *topics) Commit(ctx context.Context, batch *pgx.Batch) error {
	err := t.s.lease.commit(ctx, batch)
	if errors.Is(err, errLeaseLost) {
		select {
		case t.lost <- err:
		default:
		}
	}
	return err
}

// Arrived wakes the reader and adds the published events to the arrival rate, which decides between NOTIFY and polling.
func (t *topics) Arrived(numbered int) {
	t.s.wake.published.Add(int64(numbered))
	t.s.wake.signalNewRows()
}

func (t *topics) PollPause() (time.Duration, bool) { return t.s.wake.copyPause() }

func (t *topics) IsFair(consumer string) bool {
	_, fair := t.routes.pacerOf(consumer)
	return fair
}

func (t *topics) ClockOffset() time.Duration { return t.s.clock.behind(t.s.m.Now()) }

func (t *topics) Skip(ctx context.Context, ids []string, reason string) error {
	return t.s.host.Skip(ctx, ids, reason)
}

// IsOrdered implements [topiclog.Session].
func (t *topics) IsOrdered(consumer string) bool { return t.routes.inOrder(consumer) }
