package jobs

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/pg/pgoutage"
	"jetmesh/internal/retry"
	"jetmesh/internal/slowlock"
	"jetmesh/mesh"
)

// A worker processes one job.
type worker struct {
	*Runner
	limiter *rate.Limiter // nil if the job has no rate limit

	mu       slowlock.Mutex
	doc      Job
	revision uint64
}

var (
	errJobLost   = errors.New("admin: the job was taken over") // another process holds the job now
	errJobPaused = errors.New("admin: the job is paused")
)

func (w *worker) run(ctx context.Context) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	if n := w.doc.PerSecond; n > 0 {
		w.limiter = rate.NewLimiter(rate.Limit(n), max(n/4, 1))
	}
	log := w.log.With().Str("job", w.doc.ID).Str("kind", w.doc.Kind).Logger()
	log.Info().Int("total", w.doc.Total).Int("done", w.doc.Done).Msg("job at work")
	var beating sync.WaitGroup
	beating.Go(func() { w.sendHeartbeats(ctx, stop) })
	err := w.work(ctx)
	stop(err)
	beating.Wait()
	switch {
	case errors.Is(err, errJobLost):
		log.Info().Msg("job was taken over by another process")
		return
	case err != nil: // paused or shutting down: release the job, so that another process need not wait
		free, cancel := context.WithTimeout(context.WithoutCancel(ctx), bucket.Timeout)
		defer cancel()
		if err := w.save(free, func(doc *Job) { doc.Holder = "" }); err != nil {
			log.Debug().Err(err).Msg("cannot release a job")
		}
		if errors.Is(err, errJobPaused) {
			log.Info().Int("done", w.doc.Done+w.doc.Partly).Msg("job is paused")
		}
		return
	}
	if w.doc.Result() == client.JobResultRefused && w.doc.Refused > w.doc.Handled {
		log.Warn().Int("refused", w.doc.Refused).Msg("job refused every record")
	}
	_, replayed, refused := w.doc.Counts()
	log.Info().Str("state", w.doc.State).Int("replayed", replayed).Int("refused", refused).Msg("job ended")
}

// sendHeartbeats saves the job four times per lease. It calls stop if another process has taken the job over.
func (w *worker) sendHeartbeats(ctx context.Context, stop context.CancelCauseFunc) {
	for range retry.Every(ctx, w.Lease/4) {
		if err := w.save(ctx, func(*Job) {}); errors.Is(err, errJobLost) {
			stop(err)
			return
		}
	}
}

// save applies change to the job and stores it. It merges a concurrent cancel or pause, and returns errJobLost if the
// holder has changed.
func (w *worker) save(ctx context.Context, change func(*Job)) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	change(&w.doc)
	w.doc.UpdatedAt = w.Bucket.Mesh.Now().UTC()
	for {
		ttl := unfinishedTTL
		if w.doc.Finished() {
			ttl = finishedTTL
		}
		revision, err := w.Put(ctx, Key(w.doc.ID), w.doc, w.revision, ttl)
		if err == nil {
			w.revision = revision
			return nil
		}
		if !errors.Is(err, mesh.ErrConflict) {
			return err
		}
		now, revision, err := w.Load(ctx, w.doc.ID)
		switch {
		case errors.Is(err, problem.ErrNotFound), err == nil && now.Holder != w.holder:
			return errJobLost
		case err != nil:
			return err
		}
		w.doc.Canceled = w.doc.Canceled || now.Canceled
		w.doc.Paused = now.Paused
		w.revision = revision
	}
}

// canceled reports whether the job was cancelled, or its token revoked.
func (w *worker) canceled() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.doc.Canceled && w.tokens.Revoked(w.doc.TokenID) {
		w.doc.Canceled = true // the next heartbeat stores the cancellation
		w.log.Warn().Str("job", w.doc.ID).Str("by", w.doc.By).Str("token", w.doc.TokenID).Msg("job cancelled: the token that started it was revoked")
	}
	return w.doc.Canceled
}

func (w *worker) paused() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.doc.Paused
}

// retryUntilDone retries with backoff until try succeeds, ctx ends, or the job is taken over.
func (w *worker) retryUntilDone(ctx context.Context, what string, try func() error) error {
	for b := retry.Start(100*time.Millisecond, 5*time.Second); ; b.Wait(ctx) {
		err := try()
		w.setFailing(err != nil)
		if err == nil || errors.Is(err, errJobLost) {
			return err
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		pgoutage.Retry(w.log, w.operator.DB, err).Str("job", w.doc.ID).Str("step", what).Msg("job cannot continue; retrying")
	}
}

// setFailing records since when the current step has been failing. The next heartbeat stores the time for doctor.
func (w *worker) setFailing(failing bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !failing {
		w.doc.FailingSince = time.Time{}
	} else if w.doc.FailingSince.IsZero() {
		w.doc.FailingSince = w.Bucket.Mesh.Now().UTC()
	}
}

// work processes the job's chunks in order. It returns nil when the job has ended.
func (w *worker) work(ctx context.Context) error {
	for w.doc.Next < w.doc.Chunks && !w.canceled() {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if w.paused() {
			return errJobPaused
		}
		chunk, err := w.processChunk(ctx, w.doc.Next)
		if err != nil {
			return err
		}
		first := true
		err = w.retryUntilDone(ctx, "note progress", func() error {
			return w.save(ctx, func(doc *Job) {
				if !first {
					return
				}
				first = false
				doc.endChunk(&chunk)
			})
		})
		if err != nil {
			return err
		}
	}
	if err := w.noteMissedResent(ctx); err != nil {
		return err
	}
	err := w.retryUntilDone(ctx, "end", func() error {
		return w.save(ctx, func(doc *Job) {
			doc.State = stateDone
			doc.Holder = w.holder
			if doc.Canceled && doc.Done < doc.Total {
				doc.State = StateCanceled
			}
			doc.Canceled = doc.State == StateCanceled
			doc.FinishedAt = w.Bucket.Mesh.Now().UTC()
		})
	})
	if err != nil {
		return err
	}
	return w.retryUntilDone(ctx, "leave the list", func() error { return w.dequeue(ctx, w.doc.ID) })
}

// processChunk processes a chunk, unless it is done already, and stores its result.
func (w *worker) processChunk(ctx context.Context, n int) (chunk Chunk, err error) {
	key := ChunkKey(Key(w.doc.ID), n)
	var revision uint64
	read := func() (err error) {
		chunk = Chunk{}
		revision, _, err = w.Get(ctx, key, &chunk)
		return err
	}
	if err := w.retryUntilDone(ctx, "read a chunk", read); err != nil || chunk.Ended {
		return chunk, err
	}
	ended := Chunk{Ended: true, Done: chunk.Done, Refused: chunk.Refused, Skipped: chunk.Skipped}
	step := ChunkSize
	if w.limiter != nil {
		step = min(step, w.limiter.Burst())
	}
	todo := chunk.Targets
	for len(todo) > 0 && !w.canceled() {
		part := todo[:min(step, len(todo))]
		if w.limiter != nil && !w.paused() {
			w.Sleep(ctx, w.limiter.ReserveN(time.Now(), len(part)).Delay())
		}
		if ctx.Err() != nil {
			return chunk, context.Cause(ctx)
		}
		// The save learns of a pause or a cancel, so no step begins after one.
		if err := w.retryUntilDone(ctx, "note progress", func() error { return w.save(ctx, func(*Job) {}) }); err != nil {
			return chunk, err
		}
		if w.canceled() {
			break
		}
		if w.paused() { // the remaining targets are processed after the pause
			ended.Ended = false
			ended.Targets = todo
			break
		}
		left, err := w.step(ctx, part, &ended)
		w.mu.Lock()
		w.doc.notePart(&ended)
		w.mu.Unlock()
		if err != nil {
			return chunk, err
		}
		todo = todo[len(part):]
		if len(left) > 0 {
			todo = append(left, todo...)
		}
	}
	ttl := unfinishedTTL
	if w.doc.SkipsEvents() {
		ended.noteSkipped(chunk.Targets, todo)
		ttl = w.doc.lifeOf(&ended)
	}
	err = w.retryUntilDone(ctx, "store the result of a chunk", func() error {
		_, err := w.Put(ctx, key, ended, revision, ttl)
		if !errors.Is(err, mesh.ErrConflict) {
			return err
		}
		if err := read(); err != nil {
			return err
		}
		if chunk.Ended { // this process stored the result but lost the ack, or the job's new holder stored it
			ended = chunk
			return nil
		}
		return mesh.ErrConflict
	})
	if err == nil && !ended.Ended {
		err = errJobPaused
	}
	return ended, err
}
