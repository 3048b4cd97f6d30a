package webhook

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/obs/logging"
	"jetmesh/mesh"
)

// Config of a [Subscription]. Zero values mean the documented defaults.
type Config struct {
	Consumer string // whose events are delivered; default webhook
	Name     string // of the subscription; default: the consumer

	Endpoint  Endpoint            // the default endpoint, and what the others have where they say nothing
	Endpoints map[string]Endpoint // by key: 1 to 128 of A-Z a-z 0-9 _ - . An event goes to the one named like its type

	// RefuseOverrides turns off the event headers webhook.endpoint, webhook.secret and webhook.signing-enabled,
	// which let a writer send events to any URL: an event that has one is a dead letter.
	RefuseOverrides bool

	Client     ClientConfig // of all endpoints; theirs are ConnectTimeout, AllowPrivateNetworks and AllowedHosts
	MaxRetries int          // attempts for events that bring no number of their own; default 300, with the default Backoff about a day
	Backoff    mesh.Backoff // see [mesh.Subscription]

	// Mesh keeps the states of endpoints, so that a disabled endpoint stays disabled in all processes and after a restart. Without it each
	// process keeps its own until it ends.
	Mesh *mesh.Mesh
	// Observe, if set, is called for each attempt by the goroutine that made it.
	Observe func(*Attempt)
	Metrics *Metrics // default: none
	Logger  zerolog.Logger

	shared *Client // of a [Sender]
}

const (
	defaultKey      = "default" // of the default endpoint
	defaultConsumer = "webhook"
	// A partner's outage takes hours, not the minutes that are enough for a handler of one's own.
	defaultMaxRetries = 300
)

var endpointKey = regexp.MustCompile(`^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*$`)

// handler delivers the events of one subscription.
type handler struct {
	cfg       Config
	states    *States
	endpoints map[string]*route
	transform func(context.Context, *mesh.Event) ([]byte, error) // may be nil
	batcher   *batcher                                           // may be nil

	mu        sync.Mutex
	strange   map[string]*lane // of hosts that events name
	strangers chan struct{}    // handlers that are busy with them
}

// route is an endpoint and its lane.
type route struct {
	delivery
	lane *lane
}

// Subscription delivers the events of a consumer to its endpoints, and owns the consumer: the receiver's response decides the event's status.
// [mesh.Mesh.Run] reports all invalid settings at once.
func Subscription(cfg Config) mesh.Subscription {
	if cfg.Consumer == "" {
		cfg.Consumer = defaultConsumer
	}
	if cfg.Name == "" {
		cfg.Name = cfg.Consumer
	}
	h, err := newHandler(cfg)
	s := mesh.OnRaw(cfg.Consumer, mesh.AnyType, h.handle)
	s.Name, s.MaxRetries, s.Backoff = cfg.Name, cmp.Or(cfg.MaxRetries, defaultMaxRetries), cfg.Backoff
	if err != nil {
		return s.Invalid(err)
	}
	// Each lane takes up to twice its concurrency of handlers, and more for moments; there are always some left for the others.
	s.Concurrency = mostStrange + 64
	for _, r := range h.endpoints {
		s.Concurrency += 2 * r.Concurrency
	}
	s.Concurrency = min(s.Concurrency, 10_000)
	return s.AtEnd(h.close)
}

// Validate reports everything that is wrong with the settings, as [mesh.FieldError]s joined.
func (cfg Config) Validate() error {
	cfg.Metrics = nil // nothing is going to run
	_, err := newHandler(cfg)
	return err
}

func newHandler(cfg Config) (*handler, error) {
	if cfg.Mesh != nil {
		cfg.Logger = logging.Or(cfg.Logger, *cfg.Mesh.Logger())
	}
	cfg.Logger = logging.Or(cfg.Logger, logging.Default())
	h := &handler{cfg: cfg, endpoints: map[string]*route{}, strange: map[string]*lane{}, strangers: make(chan struct{}, mostStrange)}
	if cfg.Metrics == nil {
		h.cfg.Metrics = NewMetrics() // nobody looks at them
	}
	if cfg.Mesh != nil {
		states := NewStates(cfg.Mesh)
		h.states = &states
	}
	var f faults
	common := cfg.Endpoint.or(defaults)
	h.add(&f, defaultKey, common)
	for _, key := range slices.Sorted(maps.Keys(cfg.Endpoints)) {
		f.prefix = "endpoints." + key + "."
		if len(key) > 128 || !endpointKey.MatchString(key) || key == defaultKey {
			f.check(false, "key", "must be 1 to 128 of A-Z a-z 0-9 _ - and dots between them, and not default")
			continue
		}
		h.add(&f, key, cfg.Endpoints[key].or(common))
	}
	if !cfg.RefuseOverrides {
		meters{Metrics: h.cfg.Metrics, subscription: cfg.Name, endpoint: byEvents}.begin()
	}
	return h, errors.Join(f.errs...)
}

func (h *handler) add(f *faults, key string, e Endpoint) {
	before := len(f.errs)
	e.check(f)
	client := h.cfg.Client
	client.ConnectTimeout, client.AllowPrivateNetworks, client.AllowedHosts = e.ConnectTimeout, !*e.BlockPrivateNetworks, append(slices.Clip(client.AllowedHosts), e.AllowedHosts...)
	c, err := h.cfg.shared, error(nil)
	if e.TLS != nil {
		c, client.TLSConfig = nil, e.TLS.config(client.TLSConfig, f)
	}
	if c == nil {
		c, err = NewClient(client)
	}
	if len(f.errs) == before && err != nil {
		f.errs = append(f.errs, fmt.Errorf("endpoint %s: %w", key, err))
	}
	if len(f.errs) > before {
		return
	}
	r := &route{delivery: delivery{Endpoint: e, key: key, client: c}, lane: newLane(h.cfg.Name, key, &e, h.states, h.cfg.Metrics, h.cfg.Logger)}
	if e.OAuth != nil {
		r.tokens = newTokens(e.OAuth, c, e.RequestTimeout)
	}
	if h.cfg.shared != nil {
		r.lane.meters.subscription, r.lane.meters.stateless = h.cfg.Metrics.labelOf(h.cfg.Name), true
	}
	r.lane.meters.setState(State{})
	r.lane.meters.begin()
	if e.URL != "" {
		r.url, _ = url.Parse(e.URL)
		r.hides = r.sensitive()
	}
	h.endpoints[key] = r
}

// mostStrange is how many handlers are busy at once with hosts that events name, and half of it with one of them.
const mostStrange = 64

// foreign is the lane of a host that an event names. Nobody disables it, and it is forgotten when nothing runs there.
func (h *handler) foreign(u *url.URL, e *Endpoint) *lane {
	h.mu.Lock()
	defer h.mu.Unlock()
	key := originOf(u)
	if l := h.strange[key]; l != nil {
		return l
	}
	if len(h.strange) >= 1000 {
		maps.DeleteFunc(h.strange, func(_ string, l *lane) bool { return len(l.queue) == 0 })
	}
	settings := *e
	settings.Concurrency, settings.DisableAfter = min(e.Concurrency, mostStrange/4), -1
	l := newLane(h.cfg.Name, key, &settings, nil, h.cfg.Metrics, h.cfg.Logger)
	l.shared, l.meters.endpoint = h.strangers, byEvents
	h.strange[key] = l
	return l
}

// handle delivers one event, or says when to retry it.
func (h *handler) handle(ctx context.Context, d mesh.Delivery[[]byte]) error {
	to, l, err := h.choose(&d.Event)
	if err != nil {
		return err
	}
	return h.deliver(ctx, d, to, l)
}

func (h *handler) deliver(ctx context.Context, d mesh.Delivery[[]byte], to *delivery, l *lane) error {
	if to.unwanted {
		d.Note("not sent: the event's header webhook.enabled is false")
		return nil
	}
	if !*to.Enabled {
		err := putOff(spread(lookDisabled), CodeDisabled, "endpoint %s is disabled in the settings: its events wait", to.key)
		l.meters.waits(err)
		return err
	}
	if h.transform != nil {
		body, err := h.transform(ctx, &d.Event)
		if err != nil {
			return h.untransformed(&d, err)
		}
		if body == nil {
			d.Note("not sent: the transformation returned null")
			return nil
		}
		d.Payload, d.ContentType = body, mesh.DefaultContentType
	}
	send := func(e *mesh.Event) (*Attempt, error) {
		return l.try(ctx, func() *Attempt { return to.send(ctx, e, d.Attempt) })
	}
	var a *Attempt
	var err error
	if h.batcher != nil {
		a, err = h.batcher.add(ctx, &d.Event, d.Attempt, send)
	} else {
		a, err = send(&d.Event)
	}
	if err != nil {
		l.meters.waits(err)
		return err
	}
	if h.cfg.Observe != nil {
		h.cfg.Observe(a)
	}
	if a.Err == nil {
		d.Note(a.String())
		return nil
	}
	l.noteRefusal(ctx, a)
	if a.retryAfter > 0 { // never earlier than the backoff
		return mesh.RetryAfter(max(a.retryAfter, h.cfg.Backoff.Delay(d.Attempt)), a.Err)
	}
	return a.Err
}

// untransformed logs a failed transformation as an attempt. It would fail again, unless it only ran out of time.
func (h *handler) untransformed(d *mesh.Delivery[[]byte], cause error) error {
	err := failure(CodeTransform, "the transformation failed: %.200s", cause)
	if !errors.Is(cause, context.DeadlineExceeded) {
		err = mesh.Permanent(err)
	}
	if h.cfg.Observe != nil {
		h.cfg.Observe(&Attempt{Endpoint: defaultKey, EventID: d.ID, Type: d.Type, Number: d.Attempt, StartedAt: time.Now(), Err: err})
	}
	return err
}

// close releases unused connections and metrics.
func (h *handler) close() {
	h.cfg.Metrics.forget(h.cfg.Name)
	for _, r := range h.endpoints {
		r.client.CloseIdleConnections()
	}
}
