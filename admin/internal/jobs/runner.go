package jobs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"

	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/operator"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// A Runner runs bulk actions. A job's targets are stored in chunks when the job is created, and [Runner.Run] processes
// them. A job belongs to the outbox of the process that created it, unless its kind needs no database. Any number of
// processes may run an outbox's jobs: one process holds each job, and another takes over when its lease expires.
// Targets that a killed process had finished are not processed again.
//
// In the bucket mesh-admin, outbox-jobs lists the unfinished jobs in order, job.<id> holds a job and its progress, and
// job.<id>.chunk.<n> holds targets and later their results. Erasures are listed under erase-jobs. The legacy lists,
// jobs and batches, name no outboxes. A Runner processes them too, but never adds to them.
type Runner struct {
	Bucket   bucket.Bucket
	Outbox   *bucket.OwnOutbox
	log      zerolog.Logger
	operator operator.Operator
	commands command.Commands
	tokens   *access.Tokens
	failures *failureTracker
	holder   string        // identifies this process in Job.Holder
	Lease    time.Duration // a job is taken over after this time without a heartbeat
	wake     chan struct{}
	Sleep    func(context.Context, time.Duration) // waits between the steps of a rate-limited job; tests replace it

	mu         sync.Mutex
	heartbeats map[string]heartbeat // latest heartbeats of the jobs that other processes hold, by job id
	running    map[string]bool      // jobs running in this process
	declined   map[string]time.Time // when this outbox declined each job of a legacy list
}

// A heartbeat is a revision of a job, with the time when this process first saw that revision.
type heartbeat struct {
	revision uint64
	at       time.Time
}

const (
	maxUnfinished    = 100       // limit on unfinished jobs per outbox
	maxTargets       = 1_000_000 // limit on targets per job
	ChunkSize        = 1000      // targets per stored message; each takes about 60 bytes
	MaxRefusals      = 1000      // limit on the refused targets that a response lists
	finishedTTL      = 7 * 24 * time.Hour
	unfinishedTTL    = 30 * 24 * time.Hour // how long an unfinished job is kept
	maxDuration      = 20 * 24 * time.Hour // a rate limit may not make a job last longer than this
	abandonedAfter   = 10 * time.Minute    // a queued job whose document is still missing after this time is dropped
	pollInterval     = time.Second
	stepTimeout      = time.Minute // time allowed for one step, even during shutdown
	chunkConcurrency = 16
	stateRunning     = "running"
	stateDone        = "succeeded"
	StateCanceled    = "cancelled"
	StatePaused      = "paused"
)

// NewRunner returns a Runner. Call [Runner.TrackFailures] before reading the outcomes of replays.
func NewRunner(m *mesh.Mesh, operator operator.Operator, commands command.Commands, tokens *access.Tokens, log zerolog.Logger) *Runner {
	return &Runner{
		Bucket: bucket.New(m), log: log, operator: operator, commands: commands, tokens: tokens, holder: uuid.NewString(), Lease: 10 * time.Second,
		Outbox: bucket.NewOwnOutbox(operator.DB, outbox.Schema(operator.Schema)), declined: map[string]time.Time{},
		wake: make(chan struct{}, 1), heartbeats: map[string]heartbeat{}, running: map[string]bool{},
		Sleep: func(ctx context.Context, d time.Duration) {
			retry.Sleep(ctx, d)
		},
	}
}

// Create stores a job and the targets that selected yields, and queues the job.
func (j *Runner) Create(ctx context.Context, doc Job, selected Selection) (Job, error) {
	now := j.Bucket.Mesh.Now().UTC()
	doc.ID = uuid.NewString()
	doc.State = stateRunning
	doc.CreatedAt = now
	doc.UpdatedAt = now
	if err := j.enqueue(ctx, doc); err != nil {
		return doc, err
	}
	ok := false
	defer func() {
		if !ok { // best effort: ClaimJobs and the TTLs remove any leftovers
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*bucket.Timeout)
			defer cancel()
			_ = j.dequeue(ctx, doc.ID)
			j.deleteSet(ctx, Key(doc.ID), doc.Chunks)
		}
	}()
	var err error
	if doc.Total, doc.Chunks, err = j.storeSet(ctx, Key(doc.ID), unfinishedTTL, selected); err != nil {
		return doc, err
	}
	if doc.PerSecond > 0 && time.Duration(doc.Total/doc.PerSecond)*time.Second > maxDuration {
		return doc, &mesh.FieldError{Field: "perSecond", Reason: fmt.Sprintf("would make the job last longer than %s", maxDuration)}
	}
	doc.Ready = true
	if _, err := j.Put(ctx, Key(doc.ID), doc, 0, unfinishedTTL); err != nil {
		return doc, err
	}
	ok = true
	j.wakeUp()
	return doc, nil
}

func (j *Runner) wakeUp() {
	select {
	case j.wake <- struct{}{}:
	default:
	}
}

// storeSet stores the targets that selected yields, in chunks under a key.
func (j *Runner) storeSet(ctx context.Context, parent string, ttl time.Duration, selected Selection) (total, chunks int, err error) {
	writing, writeCtx := errgroup.WithContext(ctx)
	writing.SetLimit(chunkConcurrency)
	var chunk []Target
	flush := func() {
		n, targets := chunks, chunk
		chunks++
		chunk = nil
		writing.Go(func() error {
			_, err := j.Put(writeCtx, ChunkKey(parent, n), Chunk{Targets: targets}, 0, ttl)
			return err
		})
	}
	err = selected(func(t Target) error {
		total++
		if total > maxTargets {
			return &mesh.FieldError{Field: "filter", Reason: fmt.Sprintf("matches more than %d: narrow it, by a period for example", maxTargets)}
		}
		chunk = append(chunk, t)
		if len(chunk) == ChunkSize {
			flush()
		}
		return writeCtx.Err()
	})
	if len(chunk) > 0 && err == nil {
		flush()
	}
	if stored := writing.Wait(); stored != nil {
		err = stored
	}
	return total, chunks, err
}

// deleteSet deletes a job or a preview with its chunks, which may take many megabytes.
func (j *Runner) deleteSet(ctx context.Context, parent string, chunks int) {
	remove := func(key string) error {
		_, revision, found, err := j.Bucket.Get(ctx, key)
		if err == nil && found {
			err = j.Bucket.Remove(ctx, key, revision)
		}
		return err
	}
	err := remove(parent)
	var removing errgroup.Group
	removing.SetLimit(chunkConcurrency)
	for n := range chunks {
		removing.Go(func() error { return remove(ChunkKey(parent, n)) })
	}
	if err := errors.Join(err, removing.Wait()); err != nil {
		j.log.Debug().Err(err).Str("key", parent).Msg("cannot delete an unused set of job targets")
	}
}

// Put stores value as JSON if the key is still at revision, and returns the new revision.
func (j *Runner) Put(ctx context.Context, key string, value any, revision uint64, ttl time.Duration) (uint64, error) {
	data, err := json.Marshal(value)
	if err != nil {
		return 0, fmt.Errorf("admin: encode %s: %w", bucket.KeyKind(key), err)
	}
	return j.Bucket.Put(ctx, key, data, revision, ttl)
}

// Get decodes the JSON under a key into value.
func (j *Runner) Get(ctx context.Context, key string, value any) (revision uint64, found bool, err error) {
	data, revision, found, err := j.Bucket.Get(ctx, key)
	if err == nil && found {
		if err = json.Unmarshal(data, value); err != nil {
			err = fmt.Errorf("admin: decode %s: %w", bucket.KeyKind(key), err)
		}
	}
	return revision, found, err
}

// Load reads a job. It returns [problem.ErrNotFound] if there is none.
func (j *Runner) Load(ctx context.Context, id string) (doc Job, revision uint64, err error) {
	if uuid.Validate(id) != nil {
		return doc, 0, problem.ErrNotFound
	}
	revision, found, err := j.Get(ctx, Key(id), &doc)
	if err == nil && !found {
		err = problem.ErrNotFound
	}
	return doc, revision, err
}

// List reads all jobs, newest first.
func (j *Runner) List(ctx context.Context) ([]Job, error) {
	var docs []Job
	err := j.Bucket.All(ctx, Key("*"), func(_ string, data []byte, _ uint64) {
		var doc Job
		if json.Unmarshal(data, &doc) == nil && doc.Ready {
			docs = append(docs, doc)
		}
	})
	slices.SortFunc(docs, func(a, b Job) int {
		if c := b.CreatedAt.Compare(a.CreatedAt); c != 0 {
			return c
		}
		return strings.Compare(b.ID, a.ID)
	})
	return docs, err
}

// Refusals returns a job's first refused targets, at most MaxRefusals.
func (j *Runner) Refusals(ctx context.Context, doc Job) (list []refusedTarget, err error) {
	for _, n := range doc.RefusedIn {
		var chunk Chunk
		if _, _, err := j.Get(ctx, ChunkKey(Key(doc.ID), n), &chunk); err != nil {
			return nil, err
		}
		for _, r := range chunk.Refused {
			for _, id := range r.IDs {
				list = append(list, refusedTarget{id, r.Code, r.Status, strings.ReplaceAll(r.Detail, "$id", id)})
			}
		}
	}
	return list[:min(len(list), MaxRefusals)], nil
}

type refusedTarget struct{ ID, Code, Status, Detail string }
