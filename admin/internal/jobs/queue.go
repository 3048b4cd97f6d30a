package jobs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/admin/internal/problem"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
)

// A QueueEntry is an entry in a list of jobs or previews.
type QueueEntry struct {
	ID string    `json:"id"`
	At time.Time `json:"at"`
	// Outbox decides which servers may claim the job. The job's document may lack the same field.
	Outbox string `json:"outbox,omitempty"`
	Tenant string `json:"tenant,omitempty"` // the job's tenant; each tenant may have one unfinished job

	legacy bool // the entry is from a list that names no outboxes
}

// ErrTooMany means that an outbox already has maxUnfinished unfinished jobs.
var ErrTooMany = fmt.Errorf("admin: %d jobs are not finished: wait, or cancel some", maxUnfinished)

// ChangeQueue applies change to a stored list of jobs or previews.
func (j *Runner) ChangeQueue(ctx context.Context, key string, change func([]QueueEntry) ([]QueueEntry, error)) error {
	for range 20 {
		var list []QueueEntry
		revision, _, err := j.Get(ctx, key, &list)
		if err != nil {
			return err
		}
		next, err := change(list)
		if err != nil {
			return err
		}
		if slices.Equal(next, list) {
			return nil
		}
		if _, err = j.Put(ctx, key, next, revision, 0); !errors.Is(err, mesh.ErrConflict) {
			return err
		}
	}
	return fmt.Errorf("admin: write %s: %w", key, mesh.ErrConflict)
}

// Queue returns the entries of all unfinished jobs.
func (j *Runner) Queue(ctx context.Context) (all []QueueEntry, err error) {
	for _, key := range upkeep.JobLists() {
		var list []QueueEntry
		if _, _, err := j.Get(ctx, key, &list); err != nil {
			return nil, err
		}
		for _, q := range list {
			q.legacy = key == upkeep.FirstJobList || key == upkeep.SecondJobList
			all = append(all, q)
		}
	}
	return all, nil
}

func (j *Runner) enqueue(ctx context.Context, doc Job) error {
	key, q := upkeep.JobList, QueueEntry{ID: doc.ID, At: doc.CreatedAt, Outbox: doc.Outbox, Tenant: doc.Tenant}
	if doc.isErasure() {
		key = upkeep.EraseJobList
	}
	return j.ChangeQueue(ctx, key, func(list []QueueEntry) ([]QueueEntry, error) {
		if len(entriesOfOutbox(list, q.Outbox)) >= maxUnfinished {
			return nil, ErrTooMany
		}
		if err := j.admitTenant(ctx, q, list); err != nil {
			return nil, err
		}
		return append(slices.Clone(list), q), nil
	})
}

// storeTimeout is how long a job may be in the queue before its document is stored. It exceeds the timeout of the
// request that does both.
const storeTimeout = 30 * time.Second

// admitTenant returns an error if the tenant already has an unfinished job. It runs within the queue's compare-and-set,
// so the limit holds across servers.
func (j *Runner) admitTenant(ctx context.Context, q QueueEntry, list []QueueEntry) error {
	if q.Tenant == "" {
		return nil
	}
	own, err := j.Outbox.ReadOrLast(ctx)
	if err != nil {
		return err
	}
	for _, other := range list {
		if other.Tenant != "" && other.Tenant != q.Tenant || !own.Accepts(other.Outbox) { // an entry may lack the Tenant that its document has
			continue
		}
		doc, _, err := j.Load(ctx, other.ID)
		running := doc.Tenant == q.Tenant && !doc.Finished()
		if errors.Is(err, problem.ErrNotFound) {
			running = other.Tenant == q.Tenant && q.At.Sub(other.At) < storeTimeout
		} else if err != nil {
			return err
		}
		if running {
			return problem.New(429, problem.CodeTooMany, "an earlier replay is still running: wait until it has ended")
		}
	}
	return nil
}

// entriesOfOutbox returns the entries that are marked with an outbox's id.
func entriesOfOutbox(list []QueueEntry, mark string) []QueueEntry {
	return slices.DeleteFunc(slices.Clone(list), func(q QueueEntry) bool { return q.Outbox != mark })
}

func (j *Runner) dequeue(ctx context.Context, id string) (err error) {
	without := func(list []QueueEntry) ([]QueueEntry, error) {
		return slices.DeleteFunc(slices.Clone(list), func(q QueueEntry) bool { return q.ID == id }), nil
	}
	for _, key := range upkeep.JobLists() {
		err = errors.Join(err, j.ChangeQueue(ctx, key, without))
	}
	return err
}
