package jobs

import (
	"context"
	"errors"
	"sync"
	"time"

	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
)

// Run processes jobs until ctx ends. It then finishes the current step and releases its jobs. It keeps running through
// outages of Postgres and NATS.
func (j *Runner) Run(ctx context.Context) error {
	var workers sync.WaitGroup
	defer workers.Wait()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		if err := j.ClaimJobs(ctx, &workers); err != nil && ctx.Err() == nil {
			j.log.Debug().Err(err).Msg("look for jobs")
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		case <-j.wake:
		}
	}
}

// ClaimJobs claims the available jobs at the head of this outbox's queue, and starts a worker for each.
func (j *Runner) ClaimJobs(ctx context.Context, workers *sync.WaitGroup) error {
	list, err := j.Queue(ctx)
	if err != nil {
		return err
	}
	identify := sync.OnceValues(func() (bucket.OutboxID, error) {
		own, err := j.Outbox.Read(ctx)
		if err != nil && ctx.Err() == nil {
			j.log.Debug().Err(err).Msg("cannot tell which jobs belong to this outbox")
		}
		return own, err
	})
	ours := func(mark string) bool {
		own, err := identify()
		return err == nil && own.Accepts(mark)
	}
	first := 0
	for _, q := range list {
		if first == upkeep.MaxRunningJobs || ctx.Err() != nil {
			return nil
		}
		foreign := q.Outbox != "" && !ours(q.Outbox)
		if foreign && j.Bucket.Mesh.Now().Sub(q.At) < unfinishedTTL { // skip another outbox's job until it expires: that outbox may no longer exist
			continue
		}
		doc, revision, err := j.Load(ctx, q.ID)
		switch {
		case errors.Is(err, problem.ErrNotFound): // the targets are still being stored, or storing them failed
			if j.Bucket.Mesh.Now().Sub(q.At) > abandonedAfter {
				if err := j.dequeue(ctx, q.ID); err != nil {
					return err
				}
			}
			continue
		case err != nil:
			return err
		case doc.Finished():
			if err := j.dequeue(ctx, q.ID); err != nil {
				return err
			}
			continue
		case foreign, doc.Paused && doc.Holder == "", q.legacy && doc.Outbox != "" && !ours(doc.Outbox):
			continue
		}
		if !j.claimable(doc, revision) {
			first++
			continue
		}
		if NeedsOutbox(doc.Kind) {
			own, err := identify()
			takes := err == nil
			if takes && q.legacy && doc.Outbox == "" {
				if takes, err = j.shouldClaimLegacy(ctx, doc, own); err != nil {
					j.log.Debug().Err(err).Str("job", doc.ID).Msg("cannot tell whether a job belongs to this outbox")
				}
			}
			if !takes {
				continue
			}
			doc.Outbox = own.Current()
			doc.OutboxName = j.Outbox.DisplayName()
		}
		first++
		doc.Interrupted = doc.Interrupted || doc.Holder != ""
		doc.Holder = j.holder
		doc.UpdatedAt = j.Bucket.Mesh.Now().UTC()
		doc.FailingSince = time.Time{}
		revision, err = j.Put(ctx, Key(doc.ID), doc, revision, unfinishedTTL)
		if errors.Is(err, mesh.ErrConflict) {
			continue
		}
		if err != nil {
			return err
		}
		j.mu.Lock()
		j.running[doc.ID] = true
		j.mu.Unlock()
		workers.Go(func() {
			(&worker{Runner: j, doc: doc, revision: revision}).run(ctx)
			j.mu.Lock()
			delete(j.running, doc.ID)
			delete(j.heartbeats, doc.ID)
			j.mu.Unlock()
			j.wakeUp()
		})
	}
	return nil
}

// claimable reports whether a job has no holder, or this process has seen no heartbeat from its holder for a whole
// lease. It uses only the local clock, so clock skew does not matter.
func (j *Runner) claimable(doc Job, revision uint64) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	switch s := j.heartbeats[doc.ID]; {
	case j.running[doc.ID]:
		return false
	case doc.Holder == "":
		return true
	case s.revision != revision:
		j.heartbeats[doc.ID] = heartbeat{revision, time.Now()}
		return false
	default:
		return time.Since(s.at) > j.Lease
	}
}
