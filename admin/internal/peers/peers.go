package peers

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/redact"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// Config holds the settings of a server's [Peers].
type Config struct {
	Mesh         *mesh.Mesh
	Outbox       *bucket.OwnOutbox
	Name         string // the name that people chose; "" means the database's
	ConsoleURL   string
	HiddenFields []string      // other outboxes hide these in this outbox's events, and from this server's callers
	Timeout      time.Duration // see [Peers.Timeout]
	Logger       zerolog.Logger
	// EndAlerts ends the incidents of an outbox that this one has taken over from.
	EndAlerts func(ctx context.Context, source string) error
}

// A Handler runs a request in the server's own outbox. The caller closes the response's body.
type Handler func(Caller, Request) *http.Response

// Peers reaches the outboxes of a mesh. Its methods are safe for concurrent use.
type Peers struct {
	// Handle and MaxBody, the limit on a request's body in bytes, must be set before the first use.
	Handle  Handler
	MaxBody int

	cfg     Config
	log     zerolog.Logger
	js      *natsconn.JS
	bucket  bucket.Bucket
	process string // a random token in the subjects of this process's conversations

	key           atomic.Pointer[key]
	timeout       atomic.Int64
	denied        atomic.Bool // NATS refuses this user the subjects of admin servers
	conversations sync.Map    // *conversation by subject
	directory     directory
	relays        relayWatch
	hidden        hiddenFields
	accepted      acceptedRequests
	changed       chan struct{} // wakes the announcer
	listening     chan struct{} // closed when the server can receive responses, or knows that it may not
}

// New returns the peers of an admin server. Until [Peers.Run] runs, it reaches only the server's own outbox.
func New(cfg Config) *Peers {
	p := &Peers{
		cfg: cfg, log: cfg.Logger, js: natsconn.Of(cfg.Mesh.JetStream()), bucket: bucket.New(cfg.Mesh), process: rand.Text(),
		changed: make(chan struct{}, 1), listening: make(chan struct{}),
	}
	p.SetTimeout(cmp.Or(cfg.Timeout, DefaultTimeout))
	p.directory.loaded = make(chan struct{})
	p.relays.sampled = make(chan struct{})
	p.relays.wake = make(chan struct{}, 1)
	p.relays.silentAfter = silentAfter
	p.hidden.lists = map[string]*redact.List{}
	cfg.Outbox.Named = p.Name
	return p
}

// Run follows the directory, announces the server's outbox and answers other servers, until ctx ends. It then lets the
// requests in progress finish. It keeps running through outages of Postgres and NATS.
func (p *Peers) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { p.followDirectory(ctx) })
	wg.Go(func() { p.watchRelays(ctx) })

	l := &listener{p: p}
	defer l.close()
	defer p.js.OnDenied(p.noteDenial)()
	a := announcer{p: p}
	for ctx.Err() == nil {
		if err := a.step(ctx, l); err != nil {
			p.log.Debug().Err(err).Msg("cannot announce this outbox to other admin servers")
			_ = retry.Sleep(ctx, 250*time.Millisecond) // a failure that wakes the loop must not make it spin
		}
		p.accepted.expire(p.cfg.Mesh.Now())
		select {
		case <-ctx.Done():
		case <-p.changed:
		case <-time.After(time.Second):
		}
	}
	return nil
}

func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// closeOnce closes a channel that only one goroutine closes.
func closeOnce(c chan struct{}) {
	if !isClosed(c) {
		close(c)
	}
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
