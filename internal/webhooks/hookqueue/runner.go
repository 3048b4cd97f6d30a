package hookqueue

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/rs/zerolog"
	"golang.org/x/sync/semaphore"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/engine/expiry"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/retry"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// A Runner delivers the queues in the shards that this process has leased. An empty queue uses no resources.
type Runner struct {
	store        Store
	m            *mesh.Mesh
	drainTimeout time.Duration
	handler      func(name string) *Handler
	stream       streamread.Handle
	memory       *semaphore.Weighted // bytes held by running deliveries
	log          zerolog.Logger      // sampled, because thousands of queues may hit the same error
	wg           sync.WaitGroup
	leader       leaderState
	failures     lasterror.Streak

	prefetchMemory, prefetchRequests, skimSlots *semaphore.Weighted

	mu         sync.Mutex
	handlerCtx context.Context   // the handlers' context; canceled when the drain timeout expires
	lastSeq    map[string]uint64 // the latest sequence of each queue that may hold events
	workers    map[string]*worker
	paused     map[string]time.Time
	shards     shardSet
	leaseEnd   expiry.Deadline
	handover   handover
}

// Running deliveries may use maxDeliveryMemory in total. Each counts as its payload plus its share of requestMemory,
// which allows 2,048 small requests.
const maxDeliveryMemory, requestMemory = 128 << 20, 64 << 10

// NewRunner returns a Runner that has not started. handler is called before each delivery; if it returns nil, the queue
// stays idle until [Runner.Wake]. drain is the mesh's DrainTimeout.
func NewRunner(m *mesh.Mesh, drain time.Duration, handler func(name string) *Handler) *Runner {
	return &Runner{
		store: Of(m), m: m, drainTimeout: cmp.Or(drain, 30*time.Second),
		handler: handler, stream: streamread.Handle{JS: m.JetStream(), Stream: hookstream.Of(m.Names).Queues()},
		memory: semaphore.NewWeighted(maxDeliveryMemory), log: m.Logger().Sample(&zerolog.BurstSampler{Burst: 20, Period: time.Minute}),
		prefetchMemory: semaphore.NewWeighted(maxPrefetchMemory), prefetchRequests: semaphore.NewWeighted(maxPrefetchRequests), skimSlots: semaphore.NewWeighted(maxHeaderScans),
		leader:  leaderState{lock: make(chan struct{}, 1)},
		lastSeq: map[string]uint64{}, workers: map[string]*worker{}, paused: map[string]time.Time{},
		handover: handover{payloads: map[string]handedPayload{}},
	}
}

// Run delivers events until ctx ends. It then waits up to DrainTimeout for running deliveries and releases its shards.
// It retries after NATS errors.
func (r *Runner) Run(ctx context.Context) {
	handlers, cutOff := context.WithCancel(context.WithoutCancel(ctx))
	defer cutOff()
	r.mu.Lock()
	r.handlerCtx = handlers
	r.mu.Unlock()
	defer r.reportFailures()()
	var following sync.WaitGroup
	defer following.Wait()
	pausesRead := make(chan struct{})
	following.Go(func() { r.followPauses(ctx, sync.OnceFunc(func() { close(pausesRead) })) })
	following.Go(func() { r.followEvents(ctx) })
	select {
	case <-pausesRead:
	case <-ctx.Done():
		return
	}

	lease := shardLease{Store: r.store, id: uuid.NewString()}
	for ctx.Err() == nil {
		share, ends, err := lease.renew(ctx, r.busyShards(), false)
		switch {
		case err == nil:
			r.applyLease(share, ends)
			retry.Sleep(ctx, lease.renewDelay())
		case ctx.Err() == nil:
			r.logError(err)
			retry.Sleep(ctx, shardRenewInterval/4)
		}
	}

	r.applyLease(0, expiry.Deadline{})
	defer time.AfterFunc(r.drainTimeout, cutOff).Stop()
	drained := make(chan struct{})
	following.Go(func() { r.wg.Wait(); close(drained) })
	for done := false; !done; {
		select {
		case <-drained:
			done = true
		case <-time.After(lease.renewDelay()):
		}
		if r.m.Conn().IsConnected() {
			_, _, _ = lease.renew(context.WithoutCancel(ctx), r.busyShards(), true) // on error the leases simply expire
		}
	}
}

// reportFailures reports lasting failures to operators, until stop is called.
func (r *Runner) reportFailures() (stop func()) {
	reporter := lasterror.Reporter{
		Report: lasterror.Report{Instance: r.m.Instance(), Role: lasterror.Webhook},
		Conn:   r.m.Conn(), Streaks: []*lasterror.Streak{&r.failures}, Bucket: r.store.floors, Now: r.m.Now,
	}
	return reporter.Start()
}

func (r *Runner) logError(err error) {
	r.failures.Note(fmt.Errorf("webhook queues in stream %s: %w", r.stream.Stream, err))
	if denied, ok := errors.AsType[*mesh.PermissionError](err); ok {
		r.log.Error().Err(err).Str("subject", denied.Subject).Msg("webhook queues cannot be read or written, trying again")
	} else if r.m.Conn().IsConnected() { // a lost connection is logged once, elsewhere
		logging.Retry(r.log, err).Msg("webhook queues cannot be read or written, trying again")
	}
}

// followEvents watches the stream's headers to learn which queues have new events. Workers read the events themselves,
// from the stream's leader.
func (r *Runner) followEvents(ctx context.Context) {
	n := hookstream.Of(r.m.Names)
	streamread.Source{JS: r.store.js, Stream: n.Queues(), Subject: n.QueueSubject("*"), HeadersOnly: true}.Follow(ctx, streamread.Follower{
		OnError: r.logError,
		OnBegin: func() { // the stream may be new, which invalidates the workers' sequences
			r.mu.Lock()
			defer r.mu.Unlock()
			clear(r.lastSeq)
			r.handover.heard, r.handover.complete = 0, false
			for _, w := range r.workers {
				w.stop()
			}
		},
		OnMessage: r.announce,
		OnCaughtUp: func(streamread.Moment) { // the replica that is being watched may have missed a message
			depths, err := r.store.Depths(ctx, "*")
			if err != nil { // the next poll tries again
				return
			}
			for name := range depths.Waiting {
				r.noteSequence(name, depths.lastSeq)
			}
			r.mu.Lock()
			defer r.mu.Unlock()
			r.handover.counted(depths.lastSeq)
		},
	})
}

func (r *Runner) followPauses(ctx context.Context, current func()) {
	prefix := r.store.floors.Subject(floors.Queue.Key(""))
	r.store.floors.Source(floors.Queue.Key("*")).Follow(ctx, streamread.Follower{
		OnError: r.logError,
		OnCaughtUp: func(streamread.Moment) {
			// Pauses and retries use the server's clock. Opening a stream synchronizes the mesh with that clock.
			if r.persist(ctx, func() error { _, err := r.m.Open(ctx, r.store.floors.Stream); return err }) {
				current()
			}
		},
		OnMessage: func(msg *streamread.Message) {
			var q meshtype.Queue
			name := strings.TrimPrefix(msg.Subject, prefix)
			r.mu.Lock()
			defer r.mu.Unlock()
			delete(r.paused, name)
			if msg.Deleted() {
				delete(r.lastSeq, name)
			} else if json.Unmarshal(msg.Data, &q) == nil && !q.PausedUntil.IsZero() {
				r.paused[name] = q.PausedUntil
			}
			r.wakeLocked(name)
		},
	})
}

func (r *Runner) noteSequence(name string, seq uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastSeq[name] = max(r.lastSeq[name], seq)
	r.wakeLocked(name)
}

// announce is like noteSequence for a new event, and also passes the event's position to the worker as a hint.
func (r *Runner) announce(msg *streamread.Message) {
	name, reconnects := r.store.queueOf(msg.Subject), r.m.Conn().Stats().Reconnects
	r.mu.Lock()
	defer r.mu.Unlock()
	a := announcement{position{msg.Seq, msg.Size()}, r.lastSeq[name] + 1, r.handover.take(msg, reconnects)}
	if _, isWitness := r.store.names.WitnessOf(msg.Subject); isWitness {
		return
	}
	r.lastSeq[name] = max(r.lastSeq[name], msg.Seq)
	r.wakeLocked(name)
	if w := r.workers[name]; w != nil && len(w.announced) < maxKnownPositions {
		if len(w.announced) >= maxHandedBacklog {
			a.copy = nil
		}
		w.announced = append(w.announced, a)
	}
}

func (r *Runner) takeAnnounced(w *worker) []announcement {
	r.mu.Lock()
	defer r.mu.Unlock()
	announced := w.announced
	w.announced = nil
	return announced
}

// Wake tells the runner that a queue's handler has changed. A postponed queue is retried at once.
func (r *Runner) Wake(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if w := r.workers[name]; w != nil {
		w.handlerChanged.Store(true)
	}
	r.wakeLocked(name)
}

// wakeLocked wakes a queue's worker. If there is none, it starts one, provided that this process has leased the queue's
// shard and the queue may hold events.
func (r *Runner) wakeLocked(name string) {
	if w := r.workers[name]; w != nil {
		select {
		case w.wake <- struct{}{}:
		default:
		}
		return
	}
	if r.lastSeq[name] == 0 || r.shards&shardOf(name) == 0 {
		return
	}
	handlers := r.handlerCtx
	accepting, stop := context.WithCancel(handlers)
	w := newWorker(r, name, stop)
	r.workers[name] = w
	r.wg.Go(func() {
		defer stop()
		empty := w.run(accepting, handlers)
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.workers, name)
		if empty && accepting.Err() == nil && !w.mayHaveUnread(r.lastSeq[name]) {
			delete(r.lastSeq, name)
		}
		if empty || accepting.Err() != nil || len(w.wake) > 0 {
			r.wakeLocked(name)
		}
	})
}

// applyLease records the leased shards, and starts and stops workers to match.
func (r *Runner) applyLease(share shardSet, end expiry.Deadline) {
	r.mu.Lock()
	defer r.mu.Unlock()
	same := share == r.shards
	r.shards = share
	r.leaseEnd = end
	if same {
		return
	}
	for name, w := range r.workers {
		if share&shardOf(name) == 0 {
			w.stop()
		}
	}
	for name := range r.lastSeq {
		r.wakeLocked(name)
	}
}

// busyShards returns the shards in which deliveries are running or may start.
func (r *Runner) busyShards() shardSet {
	r.mu.Lock()
	defer r.mu.Unlock()
	busy := r.shards
	for name := range r.workers {
		busy |= shardOf(name)
	}
	return busy
}

// queueState returns a queue's latest sequence, and how long the queue must wait for a pause to end or for the lease to
// be renewed.
func (r *Runner) queueState(name string) (last uint64, wait time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if until, paused := r.paused[name]; paused {
		wait = until.Sub(r.m.Now())
	}
	if r.leaseEnd.Passed() {
		wait = max(wait, shardRenewInterval)
	}
	return r.lastSeq[name], wait
}
