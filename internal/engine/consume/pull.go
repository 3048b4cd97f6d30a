package consume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

const (
	pullExpiry      = 5 * time.Second  // expiry of a pull request in a cluster
	longPullExpiry  = 30 * time.Second // expiry of other pull requests
	largePullExpiry = time.Second      // expiry of a request that was enlarged to hide a long round trip
	pullRetryDelay  = 500 * time.Millisecond
)

// A puller requests as many messages as its runner has room for, one request at a time. All requests share one inbox, so a
// message that arrives late is still taken.
//
// The NATS client's Consume and Fetch are not suitable. With a message limit, they close their inbox and drop late
// messages, which the server redelivers only after AckWait. Without a limit, Consume buffers messages for which no
// heartbeats are sent.
type puller struct {
	r                 *runner
	subject, inbox    string
	expiry, heartbeat time.Duration
	requests          int
	batch, maxBytes   int  // size of the current request
	oversized         bool // the next message is larger than the last request allowed
	link              natsconn.Link
	readable          int           // largest payload that can be read again without closing a leaf node's link
	blocked           int           // consecutive requests that ended at a message too large for the link
	lastTooLarge      uint64        // stream sequence of the latest message that was too large for the link
	silence           time.Duration // two heartbeat intervals; a request that is silent this long counts as lost

	sub       *nats.Subscription
	closed    chan struct{}    // closed when receive is no longer called
	connected chan nats.Status // signalled at each reconnect
	statuses  chan *nats.Msg   // the server's reasons for ending requests
	filled    chan struct{}    // signalled when the current request has brought all its messages
	due       atomic.Int64     // messages that the current request may still bring
	heard     atomic.Int64     // when the last message or heartbeat arrived, in nanoseconds after the runner began
	// requested is when the oldest request that may still bring messages was sent, in nanoseconds after the runner
	// began.
	requested atomic.Int64
	// doubtful is positive while a request that was presumed lost may still bring messages, which may wait in a stalled
	// route. Messages arrive in order, so the doubt ends with one more message than such requests could bring.
	doubtful atomic.Int64
}

// pull receives messages from the bound durable. It returns an error if the durable must be bound again. It returns nil
// when ctx ends.
func (r *runner) pull(ctx, handlers context.Context) error {
	p, err := newPuller(r, handlers)
	if err != nil {
		return err
	}
	pulling, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer r.bus.OnDenied(func(e *mesh.PermissionError) bool {
		if !(*natsconn.Denial)(e).Affects(p.subject) {
			return false
		}
		stop(fmt.Errorf("mesh: pull from %s: %w", r.durableName(), e))
		return true
	})()

	err = p.run(pulling, handlers)
	if ctx.Err() != nil {
		r.slots.stop() // stopping also naks the messages that are still in transit
	}
	p.close()
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func newPuller(r *runner, handlers context.Context) (*puller, error) {
	p := &puller{
		r: r, inbox: r.bus.Conn.NewInbox(),
		subject: r.bus.JS.Route(jetstream.DefaultAPIPrefix + "CONSUMER.MSG.NEXT." + r.bus.Names.EventsStream() + "." + r.durableName()),
		closed:  make(chan struct{}), statuses: make(chan *nats.Msg, 16), filled: make(chan struct{}, 1),
	}
	p.expiry = longPullExpiry
	p.heartbeat = longPullExpiry / 2
	if p.clustered() || r.bus.AcrossLink() { // the durable's server may die while the connection stays up
		p.expiry = pullExpiry
		p.heartbeat = time.Second
	}
	p.readable = r.bus.JS.Link(handlers).Readable() - bounds.WireReserve
	var err error
	if p.sub, err = r.bus.Conn.Subscribe(p.inbox+".*", func(msg *nats.Msg) { p.receive(handlers, msg) }); err != nil {
		return nil, fmt.Errorf("mesh: consume %s: %w", r.durableName(), err)
	}
	p.sub.SetClosedHandler(func(string) { close(p.closed) })
	if !p.sub.IsValid() { // the inbox may have closed before its closed handler was set
		return nil, fmt.Errorf("mesh: consume %s: %w", r.durableName(), nats.ErrConnectionClosed)
	}
	p.connected = r.bus.Conn.StatusChanged(nats.CONNECTED)
	return p, nil
}

func (p *puller) clustered() bool {
	c := p.r.consumer.CachedInfo().Cluster
	return c != nil && c.Name != ""
}

// close unsubscribes from the inbox. It first receives the messages that are in transit.
func (p *puller) close() {
	p.r.bus.Conn.RemoveStatusListener(p.connected)
	// Without a connection, a drain would wait 10 s for the server.
	if !p.r.bus.Conn.IsConnected() || p.sub.Drain() != nil {
		_ = p.sub.Unsubscribe() // fails only if it is closed already
	}
	<-p.closed
}

func (p *puller) receive(handlers context.Context, msg *nats.Msg) {
	p.markHeard()
	switch {
	case msg.Reply != "": // test the reply subject first: an event may also have a header named Status
		if len(msg.Data) > p.readable {
			p.r.bus.JS.BeCareful()
		}
		p.r.taken.Add(1)
		p.r.gate.delivered(msg, time.Duration(p.requested.Load()))
		p.doubtful.Add(-1)
		p.r.slots.take(handlers, msg)
		if p.due.Add(-1) == 0 {
			trySend(p.filled, struct{}{})
		}
	case msg.Header.Get("Status") != "100": // status 100 is a heartbeat; any other status ends the request
		trySend(p.statuses, msg) // if the status is dropped, missing heartbeats end the request
	}
}

func (p *puller) markHeard() { p.heard.Store(int64(time.Since(p.r.began))) }

// untilSilent returns the time left until the request has missed two heartbeats and counts as lost.
func (p *puller) untilSilent() time.Duration {
	return time.Duration(p.heard.Load()) + p.silence - time.Since(p.r.began)
}

// run sends requests until it fails or ctx ends.
func (p *puller) run(ctx, handlers context.Context) error {
	r := p.r
	for {
		room := r.slots.awaitPrefetch(ctx)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		// Reload the ids of failed events only after a request that brought all its messages. Otherwise a reconnect
		// would make all idle subscriptions list their records at once.
		if interruptions := r.interruptions(); p.due.Load() <= 0 && !r.failedIDs.loadedAt(interruptions) && r.bus.Conn.IsConnected() {
			p.awaitRecords(ctx)
			if err := r.failedIDs.load(ctx, r.ledger, r.sub.Name, interruptions); err != nil {
				return err
			}
		}
		p.link = r.bus.JS.Link(ctx)
		if err := p.await(ctx, p.request(streamread.BatchSize(r.consumer, room))); err != nil {
			return err
		}
		if err := p.unblock(ctx, handlers); err != nil {
			return err
		}
	}
}

// unblock deals with a next message that is too large for the leaf node's link, and would block the durable. It first
// waits, so that a process of the subscription on another server can take the message. If the message is still there,
// unblock pulls a stand-in without the payload, which then fails permanently.
func (p *puller) unblock(ctx, handlers context.Context) (err error) {
	if !p.oversized || !p.link.Across || p.maxBytes < p.link.Leaf {
		p.blocked = 0
		return nil
	}
	p.blocked++
	if p.blocked == 1 {
		retry.Sleep(ctx, pullRetryDelay)
		return nil
	}
	p.blocked = 0
	var standIn *nats.Msg
	standIn, p.lastTooLarge, err = p.r.registry.PullTooLarge(ctx, p.r.durableName(), p.link, p.lastTooLarge)
	if standIn != nil {
		p.r.slots.take(handlers, standIn)
	}
	return err
}

// request asks for messages and returns the subject on which the server reports the request's end.
func (p *puller) request(batch int) (reply string) {
	for len(p.connected) > 0 {
		<-p.connected
		p.r.recall.Interrupt()
	}
	p.requests++
	reply = p.inbox + "." + strconv.Itoa(p.requests)
	expiry, heartbeat, maxBytes := p.expiry, p.heartbeat, 0
	if batch > p.r.sub.usualRequest() { // the request is sized for recent events, and later ones may be slower or larger
		expiry = largePullExpiry
		heartbeat = largePullExpiry / 2
		maxBytes = prefetchBytes / 2
	}
	batch, maxBytes = p.withinBudget(batch, maxBytes)
	if p.link.Across {
		maxBytes = min(cmp.Or(maxBytes, p.link.Leaf), p.link.Leaf)
	}
	p.batch = batch
	p.maxBytes = maxBytes
	p.oversized = false
	p.due.Store(int64(batch))
	p.markHeard()
	if p.doubtful.Load() <= 0 {
		p.requested.Store(int64(time.Since(p.r.began)))
	}
	p.silence = 2 * heartbeat
	body := fmt.Appendf(nil, `{"batch":%d,"max_bytes":%d,"expires":%d,"idle_heartbeat":%d}`, batch, maxBytes, expiry.Nanoseconds(), heartbeat.Nanoseconds())
	if err := p.r.bus.Conn.PublishRequest(p.subject, reply, body); err != nil {
		p.r.log.Debug().Err(err).Msg("pull request failed") // the request is repeated after the reconnect
	}
	return reply
}

// await waits for the current pull request to end. It returns nil when the next request should be sent.
func (p *puller) await(ctx context.Context, reply string) error {
	silence := time.NewTimer(p.untilSilent())
	defer silence.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case err := <-p.r.rebind:
			return err
		case <-p.connected:
			p.r.recall.Interrupt()
			return nil
		case <-p.filled:
			if p.due.Load() <= 0 {
				return nil
			}
		case msg := <-p.statuses:
			why := strings.ToLower(msg.Header.Get("Description"))
			switch {
			case msg.Subject != reply:
			case why == "server shutdown": // the reconnect or the missing heartbeats trigger the next request
			case why == "batch completed", why == "message size exceeds maxbytes":
				if p.complete(msg) {
					return nil
				}
			default:
				return p.handleStatus(ctx, msg.Header.Get("Status"), msg.Header.Get("Description"))
			}
		case <-silence.C:
			// If the connection is only stalled, the request is still open, and another would bring too many messages.
			if p.untilSilent() <= 0 && p.answersPing(ctx) && p.untilSilent() <= 0 {
				p.doubtful.Store(max(p.doubtful.Load(), 0) + max(p.due.Load(), 0) + 1)
				p.r.recall.Interrupt()
				return p.checkDurableExists(ctx)
			}
			silence.Reset(max(p.untilSilent(), pullRetryDelay))
		}
	}
}

// complete notes that the server sends no more for the request, and reports whether all that it sent has arrived. In a
// cluster the status can overtake the messages, so only its header tells how many there are.
func (p *puller) complete(status *nats.Msg) bool {
	unsent, err := strconv.ParseInt(status.Header.Get("Nats-Pending-Messages"), 10, 64)
	if err != nil {
		unsent = p.due.Load()
	}
	p.oversized = unsent == int64(p.batch)
	return p.due.Add(-unsent) <= 0
}

// handleStatus acts on the status with which the server ended a pull request. It returns an error if the durable must
// be bound again.
func (p *puller) handleStatus(ctx context.Context, status, why string) error {
	name := p.r.durableName()
	switch {
	case status == "408":
		p.doubtful.Store(0) // the request expired; any messages of earlier requests arrived before this status
		return nil
	case strings.EqualFold(why, "leadership change"):
		p.r.recall.Interrupt()
		return nil
	case strings.EqualFold(why, "consumer deleted"):
		return fmt.Errorf("mesh: durable %s was deleted", name)
	case status != "503":
		return fmt.Errorf("mesh: NATS refused a pull request to durable %s: %s %s", name, status, why)
	}
	p.r.recall.Interrupt()
	if err := p.checkDurableExists(ctx); err != nil {
		return err
	}
	// Without a cluster, a 503 cannot be due to a leader election. The durable may have been recreated.
	if !p.clustered() {
		return fmt.Errorf("mesh: durable %s was unavailable: %w", name, nats.ErrNoResponders)
	}
	retry.Sleep(ctx, pullRetryDelay)
	return nil
}

// answersPing reports whether the server answers a ping.
func (p *puller) answersPing(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, pullExpiry)
	defer cancel()
	return p.r.bus.Conn.IsConnected() && p.r.bus.Conn.FlushWithContext(ctx) == nil
}

// awaitRecords waits a while for the bucket of failure records to have a leader. A request that is sent during an
// election gets no answer, and would delay pulling by its whole timeout.
func (p *puller) awaitRecords(ctx context.Context) {
	for began := time.Now(); p.clustered() && time.Since(began) < stallAfter; {
		asking, cancel := context.WithTimeout(ctx, p.heartbeat)
		_, _, err := p.r.ledger.Record(asking, p.r.sub.Name, "none") // any key will do
		cancel()
		if !bus.Unreachable(err) || retry.Sleep(ctx, pullRetryDelay/2) != nil {
			return
		}
	}
}

// checkDurableExists returns an error if the durable no longer exists. A durable without a leader does not answer, so
// the wait is short.
func (p *puller) checkDurableExists(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, p.heartbeat)
	defer cancel()
	_, err := p.r.consumer.Info(ctx)
	if errors.Is(err, jetstream.ErrConsumerNotFound) || errors.Is(err, jetstream.ErrStreamNotFound) {
		return fmt.Errorf("mesh: durable %s is gone: %w", p.r.durableName(), err)
	}
	return nil
}
