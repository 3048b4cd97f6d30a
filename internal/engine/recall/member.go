package recall

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/natsconn"
)

// Config describes one subscription of a process.
type Config struct {
	Subscription string
	Durable      string
	AckWait      time.Duration
	// Held returns the stream sequences of the messages that the process has taken and not yet acked or nak'd. It must
	// use the lock under which the process calls [Member.Withholds] and takes a message.
	Held func() []uint64
}

// A Member acts for one subscription of a process. It does nothing unless the durable is replicated. It is safe for
// concurrent use.
type Member struct {
	Config
	board *Board
	id    string

	replicated    atomic.Bool
	incarnation   atomic.Uint64
	interruptions atomic.Uint64
	withheld      atomic.Pointer[withholding] // nil unless a call is open
	interrupted   chan struct{}
	asked         chan struct{} // signalled when latest is a call that needs an answer

	mu            sync.Mutex
	created       time.Time // creation time of the bound durable
	leadership    string    // names the durable's leader and its term, as last seen
	acks          recentAcks
	latest        call
	answered      string // id of the latest call that this member has answered
	answeredAfter uint64 // the interruptions that preceded that answer
}

// A withholding keeps the messages of an open call from the handlers.
type withholding struct{ upTo uint64 }

// Member returns a member for a subscription. It starts nothing.
func (b *Board) Member(cfg Config) *Member {
	return &Member{Config: cfg, board: b, id: uuid.NewString(), interrupted: make(chan struct{}, 1), asked: make(chan struct{}, 1)}
}

// Run repairs losses and answers calls until ctx ends.
func (m *Member) Run(ctx context.Context) {
	defer m.board.remove(m)
	var repairing sync.WaitGroup
	defer repairing.Wait()
	repairing.Go(func() { each(ctx, m.interrupted, m.repair) })
	each(ctx, m.asked, m.answer)
}

func each(ctx context.Context, signals <-chan struct{}, do func(context.Context)) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-signals:
			do(ctx)
		}
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Join must be called before the process pulls from a durable that it has bound. Binding it again counts as an
// interruption.
func (m *Member) Join(ctx context.Context, durable *jetstream.ConsumerInfo) {
	m.replicated.Store(durable.Cluster != nil && len(durable.Cluster.Replicas) > 0)
	m.mu.Lock()
	again := m.created.Equal(durable.Created)
	m.created = durable.Created
	m.leadership = natsconn.Leadership(durable.Cluster)
	if !again {
		m.acks = recentAcks{}
		m.incarnation.Add(1)
	}
	m.mu.Unlock()
	if again {
		m.Interrupt()
	}
	if m.replicated.Load() {
		m.board.add(m)
		if c, err := m.load(ctx); err == nil { // after an error the board shows an open call
			m.see(c)
		}
	}
}

// Interrupt reports that deliveries, acks or naks may have been lost.
func (m *Member) Interrupt() {
	if !m.replicated.Load() {
		return
	}
	m.mu.Lock()
	m.acks.unsure = true
	m.mu.Unlock()
	m.interruptions.Add(1)
	signal(m.interrupted)
}

// Interruptions counts the interruptions.
func (m *Member) Interruptions() uint64 { return m.interruptions.Load() }

// CheckLeader reports an interruption if the durable's leader has changed. A process without an open pull request has
// no other way to notice that.
func (m *Member) CheckLeader(durable *jetstream.ConsumerInfo) {
	if m.noteLeader(durable) {
		m.Interrupt()
	}
}

func (m *Member) noteLeader(durable *jetstream.ConsumerInfo) (changed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.leadership
	m.leadership = natsconn.Leadership(durable.Cluster)
	return m.leadership != before
}

// Withholds reports whether a message that has just arrived must go back to the server, with [Delay].
func (m *Member) Withholds(seq uint64) bool {
	w := m.withheld.Load()
	return w != nil && seq <= w.upTo
}

// see starts or ends the withholding for a call, and has an open call answered.
func (m *Member) see(c call) {
	m.mu.Lock()
	defer m.mu.Unlock()
	known := c.ID == m.latest.ID
	if known && c.revision < m.latest.revision || !known && c.Opened.Before(m.latest.Opened) && m.withheld.Load() != nil {
		return // an outdated copy
	}
	m.latest = c
	switch {
	case c.Closed:
		m.withheld.Store(nil)
	case !known && c.open(m.board.bus.Now()):
		w := &withholding{c.UpTo}
		m.withheld.Store(w)
		time.AfterFunc(withholdTime, func() { m.withheld.CompareAndSwap(w, nil) })
		signal(m.asked)
	}
}

func (m *Member) load(ctx context.Context) (c call, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	revision, _, err := m.board.registry.Checkpoints.Load(ctx, floors.Recall.Key(m.Subscription), &c)
	c.revision = revision
	return c, err
}

// save stores a call unless another process has changed it.
func (m *Member) save(ctx context.Context, c call) error {
	return m.board.registry.Checkpoints.Save(ctx, floors.Recall.Key(m.Subscription), c, c.revision)
}

func (m *Member) durable(ctx context.Context) (*jetstream.ConsumerInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return m.board.registry.DurableInfo(ctx, m.Durable)
}
