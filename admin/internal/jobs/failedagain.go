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
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// FailedAgain keeps, for each replay job, which of its targets have failed since. A failure record forgets that with the next
// decision, so every admin server appends what its views show to job.<id>.again.<n>. The list only grows, and expires after its job.
type failedAgain struct {
	jobs *JobRunner

	mu    sync.Mutex
	noted map[string]map[string]bool // not yet stored, by job
	lists map[string]*againList      // copies of the stored lists that were used lately
}

type againList struct {
	usedAt time.Time // guarded by FailedAgain.mu

	mu   sync.Mutex
	keys []string // see mesh.Replays
	has  map[string]bool
}

const (
	againPart   = 500 // keys in one message; all parts but the last are full
	againCached = 10 * time.Minute
)

// newFailedAgain must be called before the views run.
func newFailedAgain(jobs *JobRunner, records *mesh.View, commands *command.View) *failedAgain {
	f := &failedAgain{jobs: jobs, noted: map[string]map[string]bool{}, lists: map[string]*againList{}}
	records.OnFailedAgain = func(job, key string) { f.note(job, key) }
	commands.OnChange = func(c command.Command) {
		if c.DecisionID != "" && c.Status == command.StatusFailed && !c.Marked {
			f.note(c.DecisionID, c.ID)
		}
	}
	return f
}

func (f *failedAgain) note(job string, keys ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, key := range keys {
		if f.noted[job] == nil {
			f.noted[job] = map[string]bool{}
		}
		f.noted[job][key] = true
	}
}

// run stores what was noted, until ctx ends.
func (f *failedAgain) run(ctx context.Context) error {
	for range retry.Every(ctx, jobPoll) {
		f.mu.Lock()
		ids := slices.Collect(maps.Keys(f.noted))
		maps.DeleteFunc(f.lists, func(_ string, l *againList) bool { return time.Since(l.usedAt) > againCached })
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

func (f *failedAgain) flush(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, jobStepTime)
	defer cancel()
	doc, _, err := f.jobs.Load(ctx, id)
	switch {
	case errors.Is(err, problem.ErrNotFound), err == nil && !doc.Replays():
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.noted, id)
		return nil
	case err != nil:
		return err
	}
	_, err = f.of(ctx, doc, nil)
	return err
}

// FailedAgain returns the targets that have failed since a job replayed them. current are those that a view shows now.
// The caller must not change the list.
func (j *JobRunner) FailedAgain(ctx context.Context, doc Job, current []string) []string {
	failed, err := j.again.of(ctx, doc, current)
	if err != nil {
		j.log.Debug().Err(err).Str("job", doc.ID).Msg("cannot store which targets failed again")
	}
	return failed
}

// TrackFailures makes the runner record which replayed targets fail again. Call it before the views run, and run the
// returned function beside them.
func (j *JobRunner) TrackFailures(records *mesh.View, commands *command.View) func(context.Context) error {
	j.again = newFailedAgain(j, records, commands)
	return j.again.run
}

// of adds current and the noted keys to a job's list, and returns the whole list, which the caller must not change. After an error
// it also has the keys that are not stored yet.
func (f *failedAgain) of(ctx context.Context, doc Job, current []string) ([]string, error) {
	f.mu.Lock()
	list := f.lists[doc.ID]
	if list == nil {
		list = &againList{has: map[string]bool{}}
		f.lists[doc.ID] = list
	}
	list.usedAt = time.Now()
	f.mu.Unlock()

	list.mu.Lock()
	defer list.mu.Unlock()
	f.mu.Lock()
	news := slices.AppendSeq(slices.Clone(current), maps.Keys(f.noted[doc.ID]))
	delete(f.noted, doc.ID)
	f.mu.Unlock()

	stored := func(key string) bool { return list.has[key] }
	news = Once(slices.DeleteFunc(news, stored))
	if err := f.store(ctx, doc, list, news); err != nil {
		news = slices.DeleteFunc(news, stored)
		f.note(doc.ID, news...)
		return slices.Concat(list.keys, news), err
	}
	return list.keys, nil
}

// store reads what other servers have appended, and appends the news that are still missing.
func (f *failedAgain) store(ctx context.Context, doc Job, list *againList, news []string) error {
	ttl := jobMost + jobKept
	if doc.Finished() {
		ttl = max(doc.FinishedAt.Add(jobKept).Sub(f.jobs.Bucket.Mesh.Now()), 0).Truncate(time.Second) + time.Hour
	}
	for {
		key := fmt.Sprintf("%s.again.%d", JobKey(doc.ID), len(list.keys)/againPart)
		var part []string
		revision, _, err := f.jobs.Get(ctx, key, &part)
		if err != nil {
			return err
		}
		for _, k := range part[min(len(list.keys)%againPart, len(part)):] {
			list.keys, list.has[k] = append(list.keys, k), true
		}
		if len(part) >= againPart {
			continue
		}
		before, rest := len(part), news
		for ; len(rest) > 0 && len(part) < againPart; rest = rest[1:] {
			if !list.has[rest[0]] {
				part = append(part, rest[0])
			}
		}
		if len(part) == before {
			return nil
		}
		switch _, err := f.jobs.Put(ctx, key, part, revision, ttl); {
		case err == nil:
			news = rest
		case !errors.Is(err, mesh.ErrConflict):
			return err
		}
	}
}
