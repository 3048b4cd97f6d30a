package admin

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

	"jetmesh/internal/engine/upkeep"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// Jobs runs bulk actions. A job's set is stored, in chunks, when the job is created; [Jobs.Run] processes it. A job belongs
// to the outbox of the process that created it, unless its kind needs no database. Any number of processes may run the jobs of an
// outbox: one process holds each job, and another takes over when its lease expires. Targets that a killed process had finished are
// not processed again.
//
// In the bucket mesh-admin, outbox-jobs lists the unfinished jobs in order, job.<id> holds a job and its progress, and
// job.<id>.chunk.<n> holds targets and later their results. Earlier releases run any job of their lists against their own database:
// those lists are processed too, but never added to.
type Jobs struct {
	bucket   bucket
	own      *ownOutbox
	log      zerolog.Logger
	operator outbox.Operator
	commands command.Commands
	tokens   *Tokens
	again    *failedAgain
	holder   string        // this process
	lease    time.Duration // without a sign of life of its holder; then a job is taken over
	wake     chan struct{}
	sleep    func(context.Context, time.Duration) // for the pace of jobs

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
	jobChunk      = 1000      // events of one message; each is some 60 bytes
	jobRefusals   = 1000      // that an answer names
	jobKept       = 7 * 24 * time.Hour
	jobMost       = 30 * 24 * time.Hour // an unfinished job expires after this
	jobLongest    = 20 * 24 * time.Hour // that a pace may make of a job
	jobAbandoned  = 10 * time.Minute    // then a job whose set was never complete is dropped
	jobPoll       = time.Second
	jobStepTime   = time.Minute // for one step of replays, also when the process ends
	chunksAtOnce  = 16
	stateRunning  = "running"
	stateDone     = "succeeded"
	stateCanceled = "cancelled"
	statePaused   = "paused"
)

func newJobs(m *mesh.Mesh, operator outbox.Operator, commands command.Commands, tokens *Tokens, log zerolog.Logger) *Jobs {
	return &Jobs{
		bucket: newBucket(m), log: log, operator: operator, commands: commands, tokens: tokens, holder: uuid.NewString(), lease: 10 * time.Second,
		own: newOwnOutbox(operator.DB, operator.Schema), passed: map[string]time.Time{},
		wake: make(chan struct{}, 1), seen: map[string]sign{}, busy: map[string]bool{},
		sleep: func(ctx context.Context, d time.Duration) {
			retry.Sleep(ctx, d)
		},
	}
}

// A job is the document under job.<id>.
type job struct {
	ID           string    `json:"id"`
	Kind         string    `json:"kind"`
	State        string    `json:"state"`
	Outbox       string    `json:"outbox,omitempty"` // see outboxID; "": the job needs no database, or is of an earlier release
	OutboxName   string    `json:"outboxName,omitempty"`
	By           string    `json:"by,omitempty"`
	TokenID      string    `json:"tokenId,omitempty"` // that asked for it: the job ends when it is revoked
	Tenant       string    `json:"tenant,omitempty"`  // of that token
	Reason       string    `json:"reason,omitempty"`
	Selection    string    `json:"selection,omitempty"` // its filter in words
	ResetRetries bool      `json:"resetRetries,omitempty"`
	ErrorCode    string    `json:"errorCode,omitempty"` // for targets that the job marks failed
	ErrorMessage string    `json:"errorMessage,omitempty"`
	PerSecond    int       `json:"perSecond,omitempty"`
	Ready        bool      `json:"ready,omitempty"` // its set is complete
	Canceled     bool      `json:"cancelled,omitempty"`
	Paused       bool      `json:"paused,omitempty"`
	CanPause     bool      `json:"canPause,omitempty"` // jobs of the first release cannot
	Total        int       `json:"total"`
	Chunks       int       `json:"chunks"`
	Next         int       `json:"next"` // chunk
	Done         int       `json:"done"` // in the chunks before
	Replayed     int       `json:"replayed"`
	Refused      int       `json:"refused"`
	RefusedIn    []int     `json:"refusedIn,omitempty"` // chunks, as many as an answer needs
	Partly       int       `json:"partly,omitempty"`    // targets done in the current chunk
	Holder       string    `json:"holder,omitempty"`
	CreatedAt    time.Time `json:"createdAt"`
	UpdatedAt    time.Time `json:"updatedAt"`
	FinishedAt   time.Time `json:"finishedAt,omitzero"`
	FailingSince time.Time `json:"failingSince,omitzero"` // of the step that its holder retries
}

func (j *job) finished() bool { return !j.FinishedAt.IsZero() }

// A jobChunkDoc is the document under job.<id>.chunk.<n>.
type jobChunkDoc struct {
	Targets []target  `json:"targets,omitempty"`
	Ended   bool      `json:"ended,omitempty"`
	Done    int       `json:"done,omitempty"` // fewer than there were, in a job that was cancelled; before its end, those that are no targets any more
	Refused []refusal `json:"refused,omitempty"`
}

// A target is an event, a dead letter or a command of a job, as it stood when it was chosen.
type target struct {
	ID           string `json:"id"`
	Generation   int    `json:"g,omitempty"`
	Status       string `json:"st,omitempty"`
	Seq          uint64 `json:"seq,omitempty"`
	Subscription string `json:"sub,omitempty"`
	Withheld     string `json:"no,omitempty"` // the permission that the job's token lacks for it
}

// A refusal is a reason and the targets refused for it. In the detail, $id stands for a target's id.
type refusal struct {
	Code   string   `json:"code"`
	Status string   `json:"status,omitempty"`
	Detail string   `json:"detail"`
	IDs    []string `json:"ids"`
}

func jobKey(id string) string             { return upkeep.JobKey(id) }
func chunkKey(under string, n int) string { return fmt.Sprintf("%s.chunk.%d", under, n) }

// queued is an entry in a list of jobs or previews.
type queued struct {
	ID string    `json:"id"`
	At time.Time `json:"at"`
	// Outbox decides who claims a job. The job's document cannot: an older server that pauses the job drops the field there.
	Outbox string `json:"outbox,omitempty"`
	Tenant string `json:"tenant,omitempty"` // see [Jobs.admitTenant]

	legacy bool // in the list of an earlier release
}

// errTooMany: so many jobs are not finished that no other is taken.
var errTooMany = fmt.Errorf("admin: %d jobs are not finished: wait, or cancel some", jobsMost)

// create stores a job and its set, which selected yields.
func (j *Jobs) create(ctx context.Context, doc job, selected selection) (job, error) {
	now := j.bucket.Mesh.Now().UTC()
	doc.ID, doc.State, doc.CreatedAt, doc.UpdatedAt, doc.CanPause = uuid.NewString(), stateRunning, now, now, true
	if err := j.enqueue(ctx, queued{ID: doc.ID, At: now, Outbox: doc.Outbox, Tenant: doc.Tenant}); err != nil {
		return doc, err
	}
	ok := false
	defer func() {
		if !ok { // best effort: otherwise it is dropped when its time is over
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*bucketTimeout)
			defer cancel()
			_ = j.dequeue(ctx, doc.ID)
			j.forget(ctx, jobKey(doc.ID), doc.Chunks)
		}
	}()
	var err error
	if doc.Total, doc.Chunks, err = j.storeSet(ctx, jobKey(doc.ID), jobMost, selected); err != nil {
		return doc, err
	}
	if doc.PerSecond > 0 && time.Duration(doc.Total/doc.PerSecond)*time.Second > jobLongest {
		return doc, &mesh.FieldError{Field: "perSecond", Reason: fmt.Sprintf("would make the job last longer than %s", jobLongest)}
	}
	doc.Ready = true
	if _, err := j.put(ctx, jobKey(doc.ID), doc, 0, jobMost); err != nil {
		return doc, err
	}
	ok = true
	j.lookSoon()
	return doc, nil
}

func (j *Jobs) lookSoon() {
	select {
	case j.wake <- struct{}{}:
	default:
	}
}

// storeSet stores the targets that selected yields, in chunks under a key.
func (j *Jobs) storeSet(ctx context.Context, under string, ttl time.Duration, selected selection) (total, chunks int, err error) {
	writing, writeCtx := errgroup.WithContext(ctx)
	writing.SetLimit(chunksAtOnce)
	var chunk []target
	flush := func() {
		n, targets := chunks, chunk
		chunks, chunk = chunks+1, nil
		writing.Go(func() error {
			_, err := j.put(writeCtx, chunkKey(under, n), jobChunkDoc{Targets: targets}, 0, ttl)
			return err
		})
	}
	err = selected(func(t target) error {
		if total++; total > jobTargets {
			return &mesh.FieldError{Field: "filter", Reason: fmt.Sprintf("matches more than %d: narrow it, by createdFrom and createdTo for example", jobTargets)}
		}
		if chunk = append(chunk, t); len(chunk) == jobChunk {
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
func (j *Jobs) forget(ctx context.Context, under string, chunks int) {
	remove := func(key string) error {
		_, revision, found, err := j.bucket.Get(ctx, key)
		if err == nil && found {
			err = j.bucket.remove(ctx, key, revision)
		}
		return err
	}
	err := remove(under)
	var removing errgroup.Group
	removing.SetLimit(chunksAtOnce)
	for n := range chunks {
		removing.Go(func() error { return remove(chunkKey(under, n)) })
	}
	if err := errors.Join(err, removing.Wait()); err != nil {
		j.log.Debug().Err(err).Str("key", under).Msg("cannot delete an unused set of job targets")
	}
}

func (j *Jobs) put(ctx context.Context, key string, value any, revision uint64, ttl time.Duration) (uint64, error) {
	data, err := json.Marshal(value)
	if err != nil {
		return 0, fmt.Errorf("admin: encode %s: %w", family(key), err)
	}
	return j.bucket.Put(ctx, key, data, revision, ttl)
}

func (j *Jobs) get(ctx context.Context, key string, value any) (revision uint64, found bool, err error) {
	data, revision, found, err := j.bucket.Get(ctx, key)
	if err == nil && found {
		if err = json.Unmarshal(data, value); err != nil {
			err = fmt.Errorf("admin: decode %s: %w", family(key), err)
		}
	}
	return revision, found, err
}

// changeQueue applies change to a stored list of jobs or previews.
func (j *Jobs) changeQueue(ctx context.Context, key string, change func([]queued) ([]queued, error)) error {
	for range 20 {
		var list []queued
		revision, _, err := j.get(ctx, key, &list)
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
		if _, err = j.put(ctx, key, next, revision, 0); !errors.Is(err, mesh.ErrConflict) {
			return err
		}
	}
	return fmt.Errorf("admin: write %s: %w", key, mesh.ErrConflict)
}

// queue has the jobs that are not finished.
func (j *Jobs) queue(ctx context.Context) (all []queued, err error) {
	for _, key := range upkeep.JobLists() {
		var list []queued
		if _, _, err := j.get(ctx, key, &list); err != nil {
			return nil, err
		}
		for _, q := range list {
			q.legacy = key != upkeep.JobList
			all = append(all, q)
		}
	}
	return all, nil
}

func (j *Jobs) enqueue(ctx context.Context, q queued) error {
	return j.changeQueue(ctx, upkeep.JobList, func(list []queued) ([]queued, error) {
		if len(ofOutbox(list, q.Outbox)) >= jobsMost {
			return nil, errTooMany
		}
		if err := j.admitTenant(ctx, q, list); err != nil {
			return nil, err
		}
		return append(slices.Clone(list), q), nil
	})
}

// ofOutbox are the entries with an outbox's mark.
func ofOutbox(list []queued, mark string) []queued {
	return slices.DeleteFunc(slices.Clone(list), func(q queued) bool { return q.Outbox != mark })
}

func (j *Jobs) dequeue(ctx context.Context, id string) (err error) {
	without := func(list []queued) ([]queued, error) {
		return slices.DeleteFunc(slices.Clone(list), func(q queued) bool { return q.ID == id }), nil
	}
	for _, key := range upkeep.JobLists() {
		err = errors.Join(err, j.changeQueue(ctx, key, without))
	}
	return err
}

// load reads a job, or errNotFound.
func (j *Jobs) load(ctx context.Context, id string) (doc job, revision uint64, err error) {
	if uuid.Validate(id) != nil {
		return doc, 0, errNotFound
	}
	revision, found, err := j.get(ctx, jobKey(id), &doc)
	if err == nil && !found {
		err = errNotFound
	}
	return doc, revision, err
}

// list reads all jobs, newest first.
func (j *Jobs) list(ctx context.Context) ([]job, error) {
	var docs []job
	err := j.bucket.All(ctx, jobKey("*"), func(_ string, data []byte, _ uint64) {
		var doc job
		if json.Unmarshal(data, &doc) == nil && doc.Ready {
			docs = append(docs, doc)
		}
	})
	slices.SortFunc(docs, func(a, b job) int {
		if c := b.CreatedAt.Compare(a.CreatedAt); c != 0 {
			return c
		}
		return strings.Compare(b.ID, a.ID)
	})
	return docs, err
}

// refusals are the first ones of a job.
func (j *Jobs) refusals(ctx context.Context, doc job) (list []refused, err error) {
	for _, n := range doc.RefusedIn {
		var chunk jobChunkDoc
		if _, _, err := j.get(ctx, chunkKey(jobKey(doc.ID), n), &chunk); err != nil {
			return nil, err
		}
		for _, r := range chunk.Refused {
			for _, id := range r.IDs {
				list = append(list, refused{id, r.Code, r.Status, strings.ReplaceAll(r.Detail, "$id", id)})
			}
		}
	}
	return list[:min(len(list), jobRefusals)], nil
}

type refused struct{ id, code, status, detail string }
