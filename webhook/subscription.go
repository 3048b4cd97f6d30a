package webhook

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/obs/logging"
	"jetmesh/mesh"
)

// Config configures a [Subscription]. Zero values mean the documented defaults.
type Config struct {
	Consumer string // the consumer whose events are delivered; default "webhook"
	Name     string // the subscription's name; default Consumer

	Endpoint  Endpoint            // the default endpoint; Endpoints inherit their unset fields from it
	Endpoints map[string]Endpoint // keys are 1 to 128 of A-Z a-z 0-9 _ - .; an event goes to the endpoint whose key is its type

	// RefuseOverrides rejects the event headers webhook.endpoint, webhook.secret and webhook.signing-enabled, which let
	// a writer send events to any URL. An event with one of these headers is exhausted at once.
	RefuseOverrides bool

	Client      ClientConfig // for all endpoints; each Endpoint overrides ConnectTimeout and AllowPrivateNetworks, and adds AllowedHosts
	MaxAttempts int          // for events that set none; default 300, about a day
	Backoff     mesh.Backoff // see [mesh.Subscription]

	// Mesh stores the endpoints' states, so that a disabled endpoint stays disabled in all processes and after a
	// restart. Without it, each process keeps the states in memory.
	Mesh *mesh.Mesh
	// Observe, if set, is called for each attempt by the goroutine that made it.
	Observe func(*Attempt)
	Metrics *Metrics // default: none
	Logger  zerolog.Logger
	Slog    *slog.Logger // receives the log in place of Logger; set only one

	shared *Client // set for a [Sender]: the client that all senders share
}

const (
	defaultKey      = "default" // the default endpoint's key
	defaultConsumer = "webhook"
	// Much higher than for a Go handler, because a partner's outage lasts hours rather than minutes.
	defaultMaxAttempts = 300
)

var endpointKey = regexp.MustCompile(`^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*$`)

// handler delivers the events of one subscription.
type handler struct {
	cfg       Config
	states    *States
	endpoints map[string]*route
	transform func(context.Context, *mesh.Event) ([]byte, error) // replaces an event's payload before it is sent; may be nil
	batcher   *batcher                                           // nil if events are sent one by one

	lacksLogger bool // its lanes then log through the mesh that runs it

	mu         sync.Mutex
	adHocLanes map[string]*lane // limiters for hosts that events name in webhook.endpoint, by origin
	adHocSlots chan struct{}    // semaphore shared by all hosts that events name
}

// A route is an endpoint together with its lane, which limits the requests to it.
type route struct {
	delivery
	lane *lane
}

// Subscription delivers the events of a consumer to its endpoints, and owns the consumer: the receiver's response
// decides the event's status. A service's start reports all invalid settings at once.
func Subscription(cfg Config) mesh.Subscription {
	if cfg.Consumer == "" {
		cfg.Consumer = defaultConsumer
	}
	if cfg.Name == "" {
		cfg.Name = cfg.Consumer
	}
	h, err := newHandler(cfg)
	s := engine.BuiltIn(mesh.Handle(mesh.RawRoute(cfg.Consumer, mesh.AnyType), h.handle))
	s.Name = cfg.Name
	s.Unordered = true // an aggregate's events may go to different endpoints
	s.MaxAttempts = cmp.Or(cfg.MaxAttempts, defaultMaxAttempts)
	s.Backoff = cfg.Backoff
	if err != nil {
		return s.Invalid(err)
	}
	// Each endpoint occupies at most twice its concurrency in handlers, apart from brief waits. Size the pool so that
	// busy endpoints always leave handlers for the others.
	s.Concurrency = maxAdHocHandlers + 64
	for _, r := range h.endpoints {
		s.Concurrency += 2 * r.Concurrency
	}
	s.Concurrency = min(s.Concurrency, 10_000)
	return engine.AtEnd(s, h.close)
}

// Validate checks the settings. The error joins a [mesh.FieldError] for each invalid one.
func (cfg Config) Validate() error {
	cfg.Metrics = nil // validation must not create metric series
	_, err := newHandler(cfg)
	return err
}

func newHandler(cfg Config) (*handler, error) {
	log, logErr := check.Logger(cfg.Logger, cfg.Slog)
	if cfg.Mesh != nil {
		log = logging.Or(log, *cfg.Mesh.Logger())
	}
	cfg.Logger = logging.Or(log, logging.Default())
	h := &handler{cfg: cfg, endpoints: map[string]*route{}, adHocLanes: map[string]*lane{}, adHocSlots: make(chan struct{}, maxAdHocHandlers)}
	h.lacksLogger = logging.IsZero(log)
	if cfg.Metrics == nil {
		h.cfg.Metrics = NewMetrics() // these metrics are never registered, and only spare nil checks
	}
	if cfg.Mesh != nil {
		states := NewStates(cfg.Mesh)
		h.states = &states
	}
	var f fieldErrors
	common := cfg.Endpoint.withDefaults(endpointDefaults)
	h.add(&f, defaultKey, common)
	for _, key := range slices.Sorted(maps.Keys(cfg.Endpoints)) {
		f.prefix = "endpoints." + key + "."
		if len(key) > 128 || !endpointKey.MatchString(key) || key == defaultKey {
			f.check(false, "key", "must be 1 to 128 of A-Z a-z 0-9 _ - and dots between them, and not default")
			continue
		}
		h.add(&f, key, cfg.Endpoints[key].withDefaults(common))
	}
	if !cfg.RefuseOverrides {
		meters{Metrics: h.cfg.Metrics, subscription: cfg.Name, endpoint: adHocLabel}.initCounters()
	}
	return h, errors.Join(append(f.errs, logErr)...)
}

func (h *handler) add(f *fieldErrors, key string, e Endpoint) {
	before := len(f.errs)
	e.check(f)
	client := h.cfg.Client
	client.ConnectTimeout = e.ConnectTimeout
	client.AllowPrivateNetworks = !*e.BlockPrivateNetworks
	client.AllowedHosts = append(slices.Clip(client.AllowedHosts), e.AllowedHosts...)
	c, err := h.cfg.shared, error(nil)
	if e.TLS != nil {
		c = nil
		client.TLSConfig = e.TLS.config(client.TLSConfig, f)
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
		r.lane.meters.subscription = h.cfg.Metrics.labelOf(h.cfg.Name)
		r.lane.meters.stateless = true
	}
	r.lane.meters.setState(State{})
	r.lane.meters.initCounters()
	if e.URL != "" {
		r.url, _ = url.Parse(e.URL)
		r.cachedSecrets = r.secretStrings()
	}
	h.endpoints[key] = r
}

// maxAdHocHandlers limits the handlers that are busy with ad hoc hosts, those that events name in webhook.endpoint. One
// host can take half of them.
const maxAdHocHandlers = 64

// adHocLane returns the limiter (lane) for a host that an event names in webhook.endpoint. Such a host is never
// disabled. Idle lanes are evicted once there are 1000.
func (h *handler) adHocLane(u *url.URL, e *Endpoint) *lane {
	h.mu.Lock()
	defer h.mu.Unlock()
	key := originOf(u)
	if l := h.adHocLanes[key]; l != nil {
		return l
	}
	if len(h.adHocLanes) >= 1000 {
		maps.DeleteFunc(h.adHocLanes, func(_ string, l *lane) bool { return len(l.queue) == 0 })
	}
	settings := *e
	settings.Concurrency = min(e.Concurrency, maxAdHocHandlers/4)
	settings.DisableAfter = -1
	l := newLane(h.cfg.Name, key, &settings, nil, h.cfg.Metrics, h.cfg.Logger)
	l.shared = h.adHocSlots
	l.meters.endpoint = adHocLabel
	h.adHocLanes[key] = l
	return l
}

// handle delivers one event to the endpoint that it selects.
func (h *handler) handle(ctx context.Context, d mesh.Delivery[[]byte]) error {
	to, l, err := h.resolveDelivery(&d.Event)
	if err != nil {
		return err
	}
	return h.deliver(ctx, d, to, l)
}

func (h *handler) deliver(ctx context.Context, d mesh.Delivery[[]byte], to *delivery, l *lane) error {
	if h.lacksLogger {
		l.adoptLog.Do(func() { l.log = logging.Configured(ctx).With().Str("endpoint", l.key).Logger() })
	}
	if to.skippedByEvent {
		d.Note("not sent: the event's header webhook.enabled is false")
		return nil
	}
	if !*to.Enabled {
		err := postpone(jitter(disabledRecheckInterval), CodeDisabled, "endpoint %s is disabled in the settings: its events wait", to.key)
		l.meters.countPostponed(err)
		return err
	}
	if h.transform != nil {
		body, err := h.transform(ctx, &d.Event)
		if err != nil {
			return h.transformFailed(&d, err)
		}
		if body == nil {
			d.Note("not sent: the transformation returned null")
			return nil
		}
		d.Payload = body
		d.ContentType = mesh.DefaultContentType
	}
	consume.CallOf(d.Call).SetWaiting(true)
	maySend := func() bool { // called after all waits, also for each event of a batch
		consume.CallOf(d.Call).SetWaiting(false)
		return consume.CallOf(d.Call).MaySend(ctx)
	}
	send := func(e *mesh.Event, maySend func() bool) (*Attempt, error) {
		return l.try(ctx, d.Stopping(), maySend, func() *Attempt { return to.send(ctx, e, d.Attempt) })
	}
	var a *Attempt
	var err error
	if h.batcher != nil {
		a, err = h.batcher.add(ctx, &d.Event, d.Attempt, maySend, send)
	} else {
		a, err = send(&d.Event, maySend)
	}
	if err != nil {
		l.meters.countPostponed(err)
		return err
	}
	if h.cfg.Observe != nil {
		h.cfg.Observe(a)
	}
	if a.Err == nil {
		d.Note(a.String())
		return nil
	}
	l.recordRefusal(ctx, a)
	if a.retryAfter > 0 { // Retry-After can lengthen the backoff, but not shorten it
		return mesh.RetryAfter(max(l.ownDelay(a.retryAfter), h.cfg.Backoff.Delay(d.Attempt)), a.Err)
	}
	return a.Err
}

// transformFailed reports a failed transformation as an attempt. The error is permanent unless the transformation timed
// out.
func (h *handler) transformFailed(d *mesh.Delivery[[]byte], cause error) error {
	err := newAttemptError(CodeTransform, "the transformation failed: %.200s", cause)
	if !errors.Is(cause, context.DeadlineExceeded) {
		err = mesh.Permanent(err)
	}
	if h.cfg.Observe != nil {
		h.cfg.Observe(&Attempt{Endpoint: defaultKey, EventID: d.ID, Type: d.Type, Number: d.Attempt, StartedAt: time.Now(), Err: err})
	}
	return err
}

// close removes the subscription's metrics and closes its idle connections.
func (h *handler) close() {
	h.cfg.Metrics.forget(h.cfg.Name)
	for _, r := range h.endpoints {
		r.client.CloseIdleConnections()
	}
}
