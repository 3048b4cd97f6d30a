package hookqueue

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/rs/zerolog"
	"golang.org/x/sync/semaphore"

	"jetmesh/internal/engine/expiry"
	"jetmesh/internal/jsx/hookstream"
	"jetmesh/internal/jsx/kv"
	"jetmesh/internal/jsx/streamread"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// A Runner delivers the queues of the shards that this process holds. An empty queue costs it nothing.
type Runner struct {
	store   Store
	m       *mesh.Mesh
	drain   time.Duration
	handler func(name string) *Handler
	stream  streamread.Handle
	memory  *semaphore.Weighted // bytes of deliveries under way
	log     zerolog.Logger      // sampled: thousands of queues may meet the same fault
	wg      sync.WaitGroup
	leader  leaderState

	aheadMemory, aheadRequests, skimming *semaphore.Weighted

	mu       sync.Mutex
	handlers context.Context   // ends when deliveries are cut off
	last     map[string]uint64 // the latest sequence of each queue that may hold events
	workers  map[string]*worker
	paused   map[string]time.Time
	share    shardSet
	leaseEnd expiry.Deadline
}

// The deliveries under way may take queueMemory, each counted as its payload and its part of a request. That is 2,048 small requests.
const queueMemory, requestMemory = 128 << 20, 64 << 10

// NewRunner starts nothing. handler is asked before each delivery; if it returns nil, the queue rests until [Runner.Wake].
// drain is the DrainTimeout of the mesh's settings.
func NewRunner(m *mesh.Mesh, drain time.Duration, handler func(name string) *Handler) *Runner {
	return &Runner{
		store: Of(m), m: m, drain: cmp.Or(drain, 30*time.Second),
		handler: handler, stream: streamread.Handle{JS: m.JetStream(), Stream: hookstream.Of(m.Names).Queues()},
		memory: semaphore.NewWeighted(queueMemory), log: m.Logger().Sample(&zerolog.BurstSampler{Burst: 20, Period: time.Minute}),
		aheadMemory: semaphore.NewWeighted(aheadMemory), aheadRequests: semaphore.NewWeighted(aheadRequests), skimming: semaphore.NewWeighted(skimmers),
		leader: leaderState{turn: make(chan struct{}, 1)},
		last:   map[string]uint64{}, workers: map[string]*worker{}, paused: map[string]time.Time{},
	}
}

// Run delivers until ctx ends, lets deliveries finish for up to DrainTimeout, and hands its shards on. It waits out faults of NATS.
func (r *Runner) Run(ctx context.Context) {
	handlers, cutOff := context.WithCancel(context.WithoutCancel(ctx))
	defer cutOff()
	r.mu.Lock()
	r.handlers = handlers
	r.mu.Unlock()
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
		share, ends, err := lease.renew(ctx, r.busy(), false)
		switch {
		case err == nil:
			r.hold(share, ends)
			retry.Sleep(ctx, lease.rest())
		case ctx.Err() == nil:
			r.failed(err)
			retry.Sleep(ctx, shardRenew/4)
		}
	}

	r.hold(0, expiry.Deadline{})
	defer time.AfterFunc(r.drain, cutOff).Stop()
	drained := make(chan struct{})
	following.Go(func() { r.wg.Wait(); close(drained) })
	for done := false; !done; {
		select {
		case <-drained:
			done = true
		case <-time.After(lease.rest()):
		}
		if r.m.Conn().IsConnected() {
			_, _, _ = lease.renew(context.WithoutCancel(ctx), r.busy(), true) // else the leases run out
		}
	}
}

func (r *Runner) failed(err error) {
	if denied, ok := errors.AsType[*mesh.PermissionError](err); ok {
		r.log.Error().Err(err).Str("subject", denied.Subject).Msg("webhook queues cannot be read or written, trying again")
	} else if r.m.Conn().IsConnected() { // a lost connection is logged once, elsewhere
		logging.Retry(r.log, err).Msg("webhook queues cannot be read or written, trying again")
	}
}

// followEvents learns which queues get events. Workers read the events themselves, from the stream's leader.
func (r *Runner) followEvents(ctx context.Context) {
	n := hookstream.Of(r.m.Names)
	streamread.Source{JS: r.store.js, Stream: n.Queues(), Subject: n.QueueSubject("*"), HeadersOnly: true}.Follow(ctx, streamread.Follower{
		Failed: r.failed,
		Begin: func() { // in a new stream the sequences that workers hold mean nothing
			r.mu.Lock()
			defer r.mu.Unlock()
			clear(r.last)
			for _, w := range r.workers {
				w.stop()
			}
		},
		Take: func(msg *streamread.Message) { r.announce(r.store.queueOf(msg.Subject), position{msg.Seq, msg.Size()}) },
		Current: func(streamread.Moment) { // the follower's replica may have lacked a message
			depths, _ := r.store.Depths(ctx, "*") // after a fault, at the next look
			for name := range depths.Waiting {
				r.stored(name, depths.last)
			}
		},
	})
}

func (r *Runner) followPauses(ctx context.Context, current func()) {
	prefix := r.store.floors.Subject(kv.QueueKey(""))
	r.store.floors.Source(kv.QueueKey("*")).Follow(ctx, streamread.Follower{
		Failed: r.failed,
		Current: func(streamread.Moment) {
			// Pauses and retries go by the server's clock, which opening a stream sets.
			if r.persist(ctx, func() error { _, err := r.m.Open(ctx, r.store.floors.Stream); return err }) {
				current()
			}
		},
		Take: func(msg *streamread.Message) {
			var q mesh.Queue
			name := strings.TrimPrefix(msg.Subject, prefix)
			r.mu.Lock()
			defer r.mu.Unlock()
			delete(r.paused, name)
			if msg.Deleted() {
				delete(r.last, name)
			} else if json.Unmarshal(msg.Data, &q) == nil && !q.PausedUntil.IsZero() {
				r.paused[name] = q.PausedUntil
			}
			r.workLocked(name)
		},
	})
}

func (r *Runner) stored(name string, seq uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last[name] = max(r.last[name], seq)
	r.workLocked(name)
}

// announce is stored for an event whose position is known.
func (r *Runner) announce(name string, p position) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last[name] = max(r.last[name], p.seq)
	r.workLocked(name)
	if w := r.workers[name]; w != nil && len(w.announced) < maxHints {
		w.announced = append(w.announced, p)
	}
}

func (r *Runner) takeAnnounced(w *worker) []position {
	r.mu.Lock()
	defer r.mu.Unlock()
	announced := w.announced
	w.announced = nil
	return announced
}

// Wake says that a queue's handler has changed. A queue that was postponed is tried at once.
func (r *Runner) Wake(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if w := r.workers[name]; w != nil {
		w.changed.Store(true)
	}
	r.workLocked(name)
}

// workLocked wakes a queue's worker, or starts one if the queue is this process's and may hold events.
func (r *Runner) workLocked(name string) {
	if w := r.workers[name]; w != nil {
		select {
		case w.wake <- struct{}{}:
		default:
		}
		return
	}
	if r.last[name] == 0 || r.share&shardOf(name) == 0 {
		return
	}
	handlers := r.handlers
	taking, stop := context.WithCancel(handlers)
	w := newWorker(r, name, stop)
	r.workers[name] = w
	r.wg.Go(func() {
		defer stop()
		empty := w.run(taking, handlers)
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.workers, name)
		if empty && taking.Err() == nil && !w.unread(r.last[name]) {
			delete(r.last, name)
		}
		if empty || taking.Err() != nil || len(w.wake) > 0 {
			r.workLocked(name)
		}
	})
}

// hold starts and stops workers as the lease says.
func (r *Runner) hold(share shardSet, end expiry.Deadline) {
	r.mu.Lock()
	defer r.mu.Unlock()
	same := share == r.share
	if r.share, r.leaseEnd = share, end; same {
		return
	}
	for name, w := range r.workers {
		if share&shardOf(name) == 0 {
			w.stop()
		}
	}
	for name := range r.last {
		r.workLocked(name)
	}
}

// busy are the shards in which deliveries run or may start.
func (r *Runner) busy() shardSet {
	r.mu.Lock()
	defer r.mu.Unlock()
	busy := r.share
	for name := range r.workers {
		busy |= shardOf(name)
	}
	return busy
}

// standing returns a queue's latest sequence, and how long it must wait for the end of a pause or for the lease.
func (r *Runner) standing(name string) (last uint64, wait time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if until, paused := r.paused[name]; paused {
		wait = until.Sub(r.m.Now())
	}
	if r.leaseEnd.Passed() {
		wait = max(wait, shardRenew)
	}
	return r.last[name], wait
}

func (r *Runner) isPaused(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.paused[name].After(r.m.Now())
}
