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
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// JobRunner runs bulk actions. A job's set is stored, in chunks, when the job is created; [Jobs.Run] processes it. A job belongs
// to the outbox of the process that created it, unless its kind needs no database. Any number of processes may run the jobs of an
// outbox: one process holds each job, and another takes over when its lease expires. Targets that a killed process had finished are
// not processed again.
//
// In the bucket mesh-admin, outbox-jobs lists the unfinished jobs in order, job.<id> holds a job and its progress, and
// job.<id>.chunk.<n> holds targets and later their results. Earlier releases run any job of their lists against their own database:
// those lists are processed too, but never added to.
type JobRunner struct {
	Bucket   bucket.Bucket
	Own      *bucket.OwnOutbox
	log      zerolog.Logger
	operator outbox.Operator
	commands command.Commands
	tokens   *access.TokenStore
	again    *failedAgain
	holder   string        // this process
	Lease    time.Duration // without a sign of life of its holder; then a job is taken over
	wake     chan struct{}
	Sleep    func(context.Context, time.Duration) // for the pace of jobs

	mu     sync.Mutex
	seen   map[string]sign      // the signs of life of others' jobs
	busy   map[string]bool      // jobs running in this process
	passed map[string]time.Time // jobs of earlier releases whose events this outbox lacks
}

// A sign is a revision of a job and when it was first seen, by this process's clock.
type sign struct {
	revision uint64
	at       time.Time
}

const (
	jobsMost      = 100       // unfinished jobs of an outbox
	jobTargets    = 1_000_000 // events of one job
	JobChunk      = 1000      // events of one message; each is some 60 bytes
	JobRefusals   = 1000      // that an answer names
	jobKept       = 7 * 24 * time.Hour
	jobMost       = 30 * 24 * time.Hour // an unfinished job expires after this
	jobLongest    = 20 * 24 * time.Hour // that a pace may make of a job
	jobAbandoned  = 10 * time.Minute    // then a job whose set was never complete is dropped
	jobPoll       = time.Second
	jobStepTime   = time.Minute // for one step of replays, also when the process ends
	chunksAtOnce  = 16
	stateRunning  = "running"
	stateDone     = "succeeded"
	StateCanceled = "cancelled"
	StatePaused   = "paused"
)

func NewJobs(m *mesh.Mesh, operator outbox.Operator, commands command.Commands, tokens *access.TokenStore, log zerolog.Logger) *JobRunner {
	return &JobRunner{
		Bucket: bucket.NewBucket(m), log: log, operator: operator, commands: commands, tokens: tokens, holder: uuid.NewString(), Lease: 10 * time.Second,
		Own: bucket.NewOwnOutbox(operator.DB, operator.Schema), passed: map[string]time.Time{},
		wake: make(chan struct{}, 1), seen: map[string]sign{}, busy: map[string]bool{},
		Sleep: func(ctx context.Context, d time.Duration) {
			retry.Sleep(ctx, d)
		},
	}
}

// Create stores a job and its set, which selected yields.
func (j *JobRunner) Create(ctx context.Context, doc Job, selected Selection) (Job, error) {
	now := j.Bucket.Mesh.Now().UTC()
	doc.ID, doc.State, doc.CreatedAt, doc.UpdatedAt, doc.CanPause = uuid.NewString(), stateRunning, now, now, true
	if err := j.enqueue(ctx, Queued{ID: doc.ID, At: now, Outbox: doc.Outbox, Tenant: doc.Tenant}); err != nil {
		return doc, err
	}
	ok := false
	defer func() {
		if !ok { // best effort: otherwise it is dropped when its time is over
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*bucket.BucketTimeout)
			defer cancel()
			_ = j.dequeue(ctx, doc.ID)
			j.forget(ctx, JobKey(doc.ID), doc.Chunks)
		}
	}()
	var err error
	if doc.Total, doc.Chunks, err = j.storeSet(ctx, JobKey(doc.ID), jobMost, selected); err != nil {
		return doc, err
	}
	if doc.PerSecond > 0 && time.Duration(doc.Total/doc.PerSecond)*time.Second > jobLongest {
		return doc, &mesh.FieldError{Field: "perSecond", Reason: fmt.Sprintf("would make the job last longer than %s", jobLongest)}
	}
	doc.Ready = true
	if _, err := j.Put(ctx, JobKey(doc.ID), doc, 0, jobMost); err != nil {
		return doc, err
	}
	ok = true
	j.lookSoon()
	return doc, nil
}

func (j *JobRunner) lookSoon() {
	select {
	case j.wake <- struct{}{}:
	default:
	}
}

// storeSet stores the targets that selected yields, in chunks under a key.
func (j *JobRunner) storeSet(ctx context.Context, under string, ttl time.Duration, selected Selection) (total, chunks int, err error) {
	writing, writeCtx := errgroup.WithContext(ctx)
	writing.SetLimit(chunksAtOnce)
	var chunk []Target
	flush := func() {
		n, targets := chunks, chunk
		chunks, chunk = chunks+1, nil
		writing.Go(func() error {
			_, err := j.Put(writeCtx, ChunkKey(under, n), JobChunkDoc{Targets: targets}, 0, ttl)
			return err
		})
	}
	err = selected(func(t Target) error {
		if total++; total > jobTargets {
			return &mesh.FieldError{Field: "filter", Reason: fmt.Sprintf("matches more than %d: narrow it, by createdFrom and createdTo for example", jobTargets)}
		}
		if chunk = append(chunk, t); len(chunk) == JobChunk {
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

// forget removes a document and the chunks of its set, which may be many megabytes.
func (j *JobRunner) forget(ctx context.Context, under string, chunks int) {
	remove := func(key string) error {
		_, revision, found, err := j.Bucket.Get(ctx, key)
		if err == nil && found {
			err = j.Bucket.Remove(ctx, key, revision)
		}
		return err
	}
	err := remove(under)
	var removing errgroup.Group
	removing.SetLimit(chunksAtOnce)
	for n := range chunks {
		removing.Go(func() error { return remove(ChunkKey(under, n)) })
	}
	if err := errors.Join(err, removing.Wait()); err != nil {
		j.log.Debug().Err(err).Str("key", under).Msg("cannot delete an unused set of job targets")
	}
}

func (j *JobRunner) Put(ctx context.Context, key string, value any, revision uint64, ttl time.Duration) (uint64, error) {
	data, err := json.Marshal(value)
	if err != nil {
		return 0, fmt.Errorf("admin: encode %s: %w", bucket.Family(key), err)
	}
	return j.Bucket.Put(ctx, key, data, revision, ttl)
}

func (j *JobRunner) Get(ctx context.Context, key string, value any) (revision uint64, found bool, err error) {
	data, revision, found, err := j.Bucket.Get(ctx, key)
	if err == nil && found {
		if err = json.Unmarshal(data, value); err != nil {
			err = fmt.Errorf("admin: decode %s: %w", bucket.Family(key), err)
		}
	}
	return revision, found, err
}

// Load reads a job, or ErrNotFound.
func (j *JobRunner) Load(ctx context.Context, id string) (doc Job, revision uint64, err error) {
	if uuid.Validate(id) != nil {
		return doc, 0, problem.ErrNotFound
	}
	revision, found, err := j.Get(ctx, JobKey(id), &doc)
	if err == nil && !found {
		err = problem.ErrNotFound
	}
	return doc, revision, err
}

// List reads all jobs, newest first.
func (j *JobRunner) List(ctx context.Context) ([]Job, error) {
	var docs []Job
	err := j.Bucket.All(ctx, JobKey("*"), func(_ string, data []byte, _ uint64) {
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

// Refusals are the first ones of a job.
func (j *JobRunner) Refusals(ctx context.Context, doc Job) (list []refused, err error) {
	for _, n := range doc.RefusedIn {
		var chunk JobChunkDoc
		if _, _, err := j.Get(ctx, ChunkKey(JobKey(doc.ID), n), &chunk); err != nil {
			return nil, err
		}
		for _, r := range chunk.Refused {
			for _, id := range r.IDs {
				list = append(list, refused{id, r.Code, r.Status, strings.ReplaceAll(r.Detail, "$id", id)})
			}
		}
	}
	return list[:min(len(list), JobRefusals)], nil
}

type refused struct{ ID, Code, Status, Detail string }
