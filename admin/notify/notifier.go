package notify

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"jetmesh/internal/obs/logging"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// Config of a [Notifier]. Zero values mean the documented defaults.
type Config struct {
	Mesh *mesh.Mesh // on a connection of the admin role

	// DB holds an outbox. Without it there are no alerts about its relay, its sagas and its consumers without an owner.
	DB     *pgxpool.Pool
	Schema outbox.Schema // default "mesh"
	// Failures and Commands are views that the caller runs anyway. Default: the notifier runs its own.
	Failures *mesh.View
	Commands *command.View

	// HTTP sends to webhooks. It decides which addresses may be reached: a rule's target may have been set with a stolen token. Without
	// it webhooks are left to other notifiers.
	HTTP HTTPClient
	SMTP SMTP // without an address mail is left to other notifiers

	Attempts int           // to send one message, 1 to 20; default: as many as fit a day. The pause between two grows from about 1s to at most 5m
	Timeout  time.Duration // of an attempt; default 10s, 100ms to 60s

	ConsoleURL string // where people reach the console: links lead there. Without it they are paths

	Logger zerolog.Logger
}

// A Notifier tells receivers of failures, beside others of the same mesh. [Notifier.Run] works; its methods are safe for
// concurrent use.
type Notifier struct {
	Rules Rules

	cfg   Config
	m     *mesh.Mesh
	log   zerolog.Logger
	view  *view
	sinks map[string]sink
	meter *meters

	ownViews []func(context.Context) error

	surveying   sync.Mutex
	seen        sightings
	surveyEvery time.Duration
	surveyClock func() time.Time

	mu     sync.Mutex
	busy   map[string]bool      // lanes that are sending
	warned map[string]time.Time // see rarely
}

const (
	leaseRoom   = 20 * time.Second // of a lease beyond the attempt's timeout
	endTime     = 5 * time.Second  // for recording sent notices at the end of Run
	giveUpAfter = 24 * time.Hour   // a notification that old is not sent any more
	mostOnWay   = 1000             // notifications that wait in a lane
	mostTold    = 50_000           // notices, including sent ones kept for deduplication
	mostLanes   = 64               // sending concurrently

	// givenUpReserve is room beyond mostOnWay and mostTold, for all lanes together: first failures must not crowd out final ones.
	givenUpReserve = 10_000

	overdueAttempts = 8 // take about two minutes
	unclaimedAfter  = time.Minute
)

// New creates a notifier and starts nothing. It reports invalid settings as joined [mesh.FieldError]s.
func New(cfg Config) (*Notifier, error) {
	var errs []error
	wrong := func(field, format string, args ...any) {
		errs = append(errs, &mesh.FieldError{Field: field, Reason: fmt.Sprintf(format, args...)})
	}
	if cfg.Mesh == nil {
		wrong("mesh", "is missing")
		return nil, errors.Join(errs...)
	}
	cfg.Logger = logging.Or(cfg.Logger, *cfg.Mesh.Logger())
	cfg.Schema = cmp.Or(cfg.Schema, outbox.DefaultSchema)
	if cfg.Timeout == 0 {
		cfg.Timeout = 10 * time.Second
	}
	if cfg.Attempts < 0 || cfg.Attempts > 20 {
		wrong("attempts", "must be 1 to 20, not %d", cfg.Attempts)
	}
	if cfg.Timeout < 100*time.Millisecond || cfg.Timeout > time.Minute {
		wrong("timeout", "must be 100ms to 1m, not %s", cfg.Timeout)
	}
	errs = append(errs, cfg.SMTP.complete(), cfg.Schema.Check())
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	n := &Notifier{
		Rules: NewRules(cfg.Mesh), cfg: cfg, m: cfg.Mesh, log: cfg.Logger, view: newView(mesh.Documents{Mesh: cfg.Mesh, Bucket: cfg.Mesh.Names.RulesBucket()}), busy: map[string]bool{},
		sinks:       map[string]sink{KindSubject: subjectSink{cfg.Mesh}, KindWebhook: webhookSink{cfg.HTTP}, KindEmail: emailSink{cfg.SMTP}},
		surveyEvery: surveyEvery, surveyClock: cfg.Mesh.Now, warned: map[string]time.Time{},
	}
	if cfg.Failures == nil {
		n.cfg.Failures = mesh.NewView(n.m)
		n.ownViews = append(n.ownViews, n.cfg.Failures.Run)
	}
	if cfg.Commands == nil {
		n.cfg.Commands = command.NewView(n.m, n.log)
		n.ownViews = append(n.ownViews, n.cfg.Commands.Run)
	}
	n.meter = newMeters(n.view.waits)
	return n, nil
}

// Collector has the notifier's metrics.
func (n *Notifier) Collector() prometheus.Collector { return n.meter }

// Run notifies until ctx ends, then finishes the sends in progress. It waits out NATS outages.
func (n *Notifier) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	wg.Go(func() {
		n.view.follow(ctx, func(err error) { n.logFault(err, "cannot watch notification rules; retrying") })
	})
	for _, of := range n.feeds() {
		wg.Go(func() { n.keep(ctx, "cannot read failures for notifications; retrying", of.follow) })
	}
	errs := make([]error, len(n.ownViews))
	for i, run := range n.ownViews {
		wg.Go(func() { errs[i] = run(ctx) })
	}
	if n.surveyEvery > 0 { // tests survey by hand
		wg.Go(func() { n.watch(ctx) })
	}
	wg.Go(func() { n.send(ctx) })
	wg.Wait()
	return errors.Join(errs...)
}

// keep runs rounds one after the other until ctx ends, with growing pauses while they fail.
func (n *Notifier) keep(ctx context.Context, what string, round func(context.Context) error) {
	for b := retry.Start(100*time.Millisecond, 10*time.Second); ctx.Err() == nil; b.Wait(ctx) {
		if err := round(ctx); err == nil {
			b.Pause = 0
		} else if ctx.Err() == nil {
			n.logFault(err, what)
		}
	}
}

// Notify reports a failure to the receivers of matching rules, once per dedupe window. It returns when the notices are stored, so
// they will be sent even if this process ends. Source is required; see [Notification] for the defaults of other fields. It works
// while [Notifier.Run] does, else it returns an error after some seconds.
//
// People get a message for each call, too: give failures that belong together the same Key.
func (n *Notifier) Notify(ctx context.Context, about Notification) error {
	return n.notifyNow(ctx, about, true)
}

// NotifyPrograms is [Notifier.Notify] for a failure that people learn of through an alert.
func (n *Notifier) NotifyPrograms(ctx context.Context, about Notification) error {
	return n.notifyNow(ctx, about, false)
}

func (n *Notifier) notifyNow(ctx context.Context, about Notification, people bool) error {
	if !slices.Contains(Sources(), about.Source) {
		return &mesh.FieldError{Field: "source", Reason: fmt.Sprintf("is unknown: %.80q", about.Source)}
	}
	if err := n.view.agree(ctx, always); err != nil {
		return err
	}
	return n.notify(ctx, about, time.Time{}, people)
}

// notify stores a notice for each receiver. For a failure that is already resolved, mended is when it first occurred. Only rules
// whose dedupe window covers that time report it, since only they remember whether they did so before.
func (n *Notifier) notify(ctx context.Context, about Notification, mended time.Time, people bool) error {
	now := n.m.Now()
	about.complete(now.UTC())
	if n.cfg.ConsoleURL != "" && about.Link == consolePath {
		about.Link = n.cfg.ConsoleURL + consolePath + "?id=" + url.QueryEscape(about.BusinessID)
	}
	for _, r := range n.view.matching(func(r *Rule) bool { return r.matches(&about) }) {
		if !mended.IsZero() && !now.Before(mended.Add(r.DedupeWindow)) {
			continue
		}
		for _, to := range r.Receivers {
			if to.forPeople() && !people {
				continue
			}
			if err := n.create(ctx, &r, to, about, now); err != nil {
				return err
			}
		}
	}
	return nil
}

func (n *Notifier) create(ctx context.Context, r *Rule, to Receiver, about Notification, now time.Time) error {
	usual := about.Key
	about.Key = n.dedupeKey(r, to, &about, now)
	it := newNotice(r, to, about.Key, now, r.DedupeWindow)
	it.GivenUp = about.givenUp
	_, id, _ := strings.Cut(it.key, ".")
	about.ID, it.Notification = fmt.Sprintf("%s-%x", id, now.Unix()), &about
	if known, _ := n.view.known(it.key, now); !known && n.view.full(it.lane(), it.GivenUp != "") {
		if n.meter.count(to.Kind, outcomeDropped); n.rarely("full") {
			n.log.Warn().Str("rule", r.Name).Str("sink", to.Kind).Msg("dropping notifications: too many are waiting or were sent recently")
		}
		return nil
	}
	queued, err := n.queue(ctx, it)
	if err != nil || queued {
		return err
	}
	if it.GivenUp != "" && about.Key == usual && n.view.givenUp(it.key) != it.GivenUp {
		return mesh.ErrConflict // another notifier has just taken the key, perhaps for an earlier attempt: the feed tries again
	}
	n.meter.count(to.Kind, outcomeDuplicate)
	return nil
}

// dedupeKey gives a final failure a key of its own if an earlier failure has taken the usual one.
func (n *Notifier) dedupeKey(r *Rule, to Receiver, about *Notification, now time.Time) string {
	if about.givenUp == "" {
		return about.Key
	}
	usual, own := noticeOf(r, to, about.Key), about.Key+":given-up:"+about.givenUp
	taken, _ := n.view.known(usual, now)
	if repeated, _ := n.view.known(noticeOf(r, to, own), now); repeated || taken && n.view.givenUp(usual) != about.givenUp {
		return own
	}
	return about.Key
}

// queue stores a new notice, unless one with its key is on its way or was sent.
func (n *Notifier) queue(ctx context.Context, it *notice) (queued bool, err error) {
	known, revision := n.view.known(it.key, it.CreatedAt)
	if known {
		return false, nil
	}
	return n.putDocument(ctx, it.key, it, revision, it.ttl(it.CreatedAt))
}

// rarely is true once a minute for each topic, to keep a flood out of the log.
func (n *Notifier) rarely(topic string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Since(n.warned[topic]) < time.Minute {
		return false
	}
	maps.DeleteFunc(n.warned, func(_ string, at time.Time) bool { return time.Since(at) > time.Minute })
	n.warned[topic] = time.Now()
	return true
}

// store writes a notice at its revision and takes it over into the view.
func (n *Notifier) store(ctx context.Context, to *notice, revision uint64) error {
	data, err := json.Marshal(to)
	if err != nil {
		return fmt.Errorf("notify: encode a notice: %w", err)
	}
	stored := *to
	if stored.revision, err = n.view.bucket.Put(ctx, to.key, data, revision, to.ttl(n.m.Now())); err != nil {
		return err
	}
	to.revision = stored.revision
	n.view.set(&stored)
	return nil
}

func (n *Notifier) logFault(err error, what string) {
	logging.Retry(n.log, err).Str("what", what).Msg("a part of the notifier failed; restarting it")
}
