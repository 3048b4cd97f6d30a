package jobs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"jetmesh/admin/internal/problem"
	"jetmesh/internal/engine/view"
	"jetmesh/internal/retry"
	"jetmesh/internal/slowlock"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// A failureTracker records, for each replay job, which of its targets have failed again. A failure record loses that
// fact at the next operator action, so every admin server appends the failures in its views to job.<id>.again.<n>. The
// list only grows, and expires after its job.
type failureTracker struct {
	jobs *Runner

	mu       sync.Mutex
	unstored map[string]map[string]bool // keys of failed targets that are not stored yet, by job id
	lists    map[string]*failureList    // cached copies of recently used lists, by job id
}

type failureList struct {
	usedAt time.Time // guarded by failureTracker.mu

	mu   slowlock.Mutex
	keys []string // the failed targets, as keys in the form of meshtype.Replays
	has  map[string]bool
}

const (
	failuresPerPart = 500 // keys in one stored part of a list; all parts but the last are full
	failureCacheTTL = 10 * time.Minute
)

// newFailureTracker returns a tracker that observes the failures in both views. Call it before the views run.
func newFailureTracker(jobs *Runner, records *view.View, commands *command.View) *failureTracker {
	f := &failureTracker{jobs: jobs, unstored: map[string]map[string]bool{}, lists: map[string]*failureList{}}
	records.OnFailedAgain = func(job, key string) { f.add(job, key) }
	commands.OnChange = func(c command.Command) {
		if c.DecisionID != "" && c.Status == command.StatusFailed && !c.Marked {
			f.add(c.DecisionID, c.ID)
		}
	}
	return f
}

func (f *failureTracker) add(job string, keys ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, key := range keys {
		if f.unstored[job] == nil {
			f.unstored[job] = map[string]bool{}
		}
		f.unstored[job][key] = true
	}
}

// run stores new failures every pollInterval until ctx ends.
func (f *failureTracker) run(ctx context.Context) error {
	for range retry.Every(ctx, pollInterval) {
		f.mu.Lock()
		ids := slices.Collect(maps.Keys(f.unstored))
		maps.DeleteFunc(f.lists, func(_ string, l *failureList) bool { return time.Since(l.usedAt) > failureCacheTTL })
		f.mu.Unlock()
		for _, id := range ids {
			if err := f.flush(ctx, id); err != nil {
				f.jobs.log.Debug().Err(err).Str("job", id).Msg("cannot store which targets failed again")
				break
			}
		}
	}
	return nil
}

func (f *failureTracker) flush(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	doc, _, err := f.jobs.Load(ctx, id)
	switch {
	case errors.Is(err, problem.ErrNotFound), err == nil && !doc.IsReplay():
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.unstored, id)
		return nil
	case err != nil:
		return err
	}
	_, err = f.merge(ctx, doc, nil)
	return err
}

// FailedAgain returns the targets that have failed since a job replayed them. current lists the failures that a view
// shows now. The caller must not change the result.
func (j *Runner) FailedAgain(ctx context.Context, doc Job, current []string) []string {
	failed, err := j.failures.merge(ctx, doc, current)
	if err != nil {
		j.log.Debug().Err(err).Str("job", doc.ID).Msg("cannot store which targets failed again")
	}
	return failed
}

// TrackFailures makes the runner record which replayed targets fail again. Call it before the views run, and run the
// returned function beside them.
func (j *Runner) TrackFailures(records *view.View, commands *command.View) func(context.Context) error {
	j.failures = newFailureTracker(j, records, commands)
	return j.failures.run
}

// merge adds current and the unstored keys to a job's list, and returns the whole list, which the caller must not
// change. After an error, the result also includes the keys that could not be stored.
func (f *failureTracker) merge(ctx context.Context, doc Job, current []string) ([]string, error) {
	f.mu.Lock()
	list := f.lists[doc.ID]
	if list == nil {
		list = &failureList{has: map[string]bool{}}
		f.lists[doc.ID] = list
	}
	list.usedAt = time.Now()
	f.mu.Unlock()

	list.mu.Lock()
	defer list.mu.Unlock()
	f.mu.Lock()
	added := slices.AppendSeq(slices.Clone(current), maps.Keys(f.unstored[doc.ID]))
	delete(f.unstored, doc.ID)
	f.mu.Unlock()

	stored := func(key string) bool { return list.has[key] }
	added = Unique(slices.DeleteFunc(added, stored))
	if err := f.store(ctx, doc, list, added); err != nil {
		added = slices.DeleteFunc(added, stored)
		f.add(doc.ID, added...)
		return slices.Concat(list.keys, added), err
	}
	return list.keys, nil
}

// store reads the keys that other servers have appended, and then appends the new keys that are still missing.
func (f *failureTracker) store(ctx context.Context, doc Job, list *failureList, added []string) error {
	ttl := unfinishedTTL + finishedTTL
	if doc.Finished() {
		ttl = max(doc.FinishedAt.Add(finishedTTL).Sub(f.jobs.Bucket.Mesh.Now()), 0).Truncate(time.Second) + time.Hour
	}
	for {
		key := fmt.Sprintf("%s.again.%d", Key(doc.ID), len(list.keys)/failuresPerPart)
		var part []string
		revision, _, err := f.jobs.Get(ctx, key, &part)
		if err != nil {
			return err
		}
		for _, k := range part[min(len(list.keys)%failuresPerPart, len(part)):] {
			list.keys = append(list.keys, k)
			list.has[k] = true
		}
		if len(part) >= failuresPerPart {
			continue
		}
		before, rest := len(part), added
		for ; len(rest) > 0 && len(part) < failuresPerPart; rest = rest[1:] {
			if !list.has[rest[0]] {
				part = append(part, rest[0])
			}
		}
		if len(part) == before {
			return nil
		}
		switch _, err := f.jobs.Put(ctx, key, part, revision, ttl); {
		case err == nil:
			added = rest
		case !errors.Is(err, mesh.ErrConflict):
			return err
		}
	}
}
