package notify

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"jetmesh/admin/internal/verdict"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/check"
	failureview "jetmesh/internal/engine/view"
	"jetmesh/internal/obs/logging"
	"jetmesh/internal/retry"
	"jetmesh/internal/slowlock"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// Config holds the settings of a [Notifier]. Zero values mean the documented defaults.
type Config struct {
	Mesh *mesh.Mesh // the mesh's NATS connection needs the admin role

	// DB is the database of an outbox. Without it, this notifier cannot alert on that outbox's relay, sagas, or
	// consumers without an owner.
	DB     *pgxpool.Pool
	Schema outbox.Schema // default "mesh"
	// Failures and Commands let the notifier reuse views that the caller runs. By default it runs its own.
	Failures *failureview.View
	Commands *command.View

	// HTTP sends webhooks. It must restrict the addresses that it reaches, since a rule's target may have been set with
	// a stolen token. If it is nil, webhooks are left to other notifiers.
	HTTP HTTPClient
	SMTP SMTP // the mail server; without an address, mail is left to other notifiers

	Attempts int           // attempts per message, 1 to 20; default: retry for a day. The backoff grows from about 1s to 5m
	Timeout  time.Duration // limit for one attempt; default 10s, 100ms to 60s

	ConsoleURL string // public URL of the console, for links in messages; without it, links are only paths

	Logger zerolog.Logger
	Slog   *slog.Logger // receives the log in place of Logger; set only one
}

// A Notifier reports failures to the receivers of rules. Several notifiers can serve one mesh. Start it with
// [Notifier.Run]. Its methods are safe for concurrent use.
type Notifier struct {
	Rules Rules

	cfg   Config
	m     *mesh.Mesh
	log   zerolog.Logger
	view  *view
	sinks map[string]sink
	meter *meters

	ownViews     []func(context.Context) error
	outboxNames  func() map[string]string              // by source id; nil outside an admin server
	hiddenFields func(context.Context) hideFunc        // nil outside an admin server
	verdict      func(context.Context) verdict.Verdict // nil outside an admin server

	surveying      slowlock.Mutex
	conditions     conditionTracker
	ownKey         string // of the findings of DB, when it was last read
	surveyInterval time.Duration
	surveyClock    func() time.Time

	mu     sync.Mutex
	busy   map[string]bool           // the receivers whose queues are being sent, by receiver id
	warned map[string]time.Time      // time of the last logged warning of each kind
	broken map[string]brokenReceiver // by receiver id
}

const (
	leaseMargin            = 20 * time.Second // how much longer a lease lasts than the attempt's timeout
	shutdownTimeout        = 5 * time.Second  // time to record sent messages when Run ends
	giveUpAfter            = 24 * time.Hour   // a queued message older than this is no longer sent
	maxWaitingPerReceiver  = 1000             // limit on the unsent messages of one receiver
	maxNotices             = 50_000           // limit on all stored messages, including sent ones kept for deduplication
	maxConcurrentReceivers = 64               // limit on the receivers that are sent to concurrently

	// finalFailureReserve is extra room for messages about final failures, beyond maxWaitingPerReceiver and maxNotices
	// and shared by all receivers. It keeps failures that will be retried from crowding them out.
	finalFailureReserve = 10_000

	overdueAttempts = 8 // a message counts as overdue after this many attempts, about two minutes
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
	log, logErr := check.Logger(cfg.Logger, cfg.Slog)
	if logErr != nil {
		errs = append(errs, logErr)
	}
	cfg.Logger = logging.Or(log, *cfg.Mesh.Logger())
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
	errs = append(errs, cfg.SMTP.normalize(), cfg.Schema.Check())
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	n := &Notifier{
		Rules: NewRules(cfg.Mesh), cfg: cfg, m: cfg.Mesh, log: cfg.Logger, view: newView(engine.Documents{Mesh: cfg.Mesh, Bucket: cfg.Mesh.Names.RulesBucket()}), busy: map[string]bool{},
		sinks:          map[string]sink{KindSubject: subjectSink{cfg.Mesh}, KindWebhook: webhookSink{cfg.HTTP}, KindEmail: emailSink{cfg.SMTP}},
		surveyInterval: surveyInterval, surveyClock: cfg.Mesh.Now, warned: map[string]time.Time{}, broken: map[string]brokenReceiver{},
	}
	if cfg.Failures == nil {
		n.cfg.Failures = engine.NewView(n.m)
		n.ownViews = append(n.ownViews, n.cfg.Failures.Run)
	}
	if cfg.Commands == nil {
		n.cfg.Commands = command.NewView(n.m, n.log)
		n.ownViews = append(n.ownViews, n.cfg.Commands.Run)
	}
	n.meter = newMeters(n.view.countWaiting)
	return n, nil
}

// Collector returns the notifier's Prometheus metrics.
func (n *Notifier) Collector() prometheus.Collector { return n.meter }

// Run notifies until ctx ends, then finishes the sends in progress. It waits out NATS outages.
func (n *Notifier) Run(ctx context.Context) error {
	defer n.reportBrokenReceivers()()
	var wg sync.WaitGroup
	wg.Go(func() {
		n.view.follow(ctx, func(err error) { n.logFault(err, "cannot watch notification rules; retrying") })
	})
	for _, of := range n.feeds() {
		wg.Go(func() { n.runWithRetry(ctx, "cannot read failures for notifications; retrying", of.follow) })
	}
	errs := make([]error, len(n.ownViews))
	for i, run := range n.ownViews {
		wg.Go(func() { errs[i] = run(ctx) })
	}
	if n.surveyInterval > 0 { // the interval is 0 in tests that trigger the checks themselves
		wg.Go(func() { n.runSurveys(ctx) })
	}
	wg.Go(func() { n.runLanes(ctx) })
	wg.Wait()
	return errors.Join(errs...)
}

// runWithRetry calls round repeatedly until ctx ends. It logs errors and backs off after them.
func (n *Notifier) runWithRetry(ctx context.Context, what string, round func(context.Context) error) {
	for b := retry.Start(100*time.Millisecond, 10*time.Second); ctx.Err() == nil; b.Wait(ctx) {
		if err := round(ctx); err == nil {
			b.Pause = 0
		} else if ctx.Err() == nil {
			n.logFault(err, what)
		}
	}
}

// Notify reports a failure to the receivers of matching rules, once per dedupe window. It returns when the notices are
// stored, so they will be sent even if this process ends. Source is required; see [Notification] for the defaults of
// other fields. [Notifier.Run] must be running; otherwise Notify returns an error after a few seconds.
//
// People also get a message for each call, so give related failures the same Key.
func (n *Notifier) Notify(ctx context.Context, about Notification) error {
	return n.notifyNow(ctx, about, true)
}

// NotifyPrograms is like [Notifier.Notify], but skips people. Use it for failures that an alert already covers.
func (n *Notifier) NotifyPrograms(ctx context.Context, about Notification) error {
	return n.notifyNow(ctx, about, false)
}

func (n *Notifier) notifyNow(ctx context.Context, about Notification, people bool) error {
	if !slices.Contains(Sources(), about.Source) {
		return &mesh.FieldError{Field: "source", Reason: fmt.Sprintf("is unknown: %.80q", about.Source)}
	}
	if err := n.view.catchUp(ctx, farFuture); err != nil {
		return err
	}
	return n.notify(ctx, about, time.Time{}, people)
}

// notify stores a notice for each receiver. For a failure that is already resolved, firstFailedAt is when it first
// occurred. Only rules whose dedupe window covers that time report it, since only they remember whether they did so
// before.
func (n *Notifier) notify(ctx context.Context, about Notification, firstFailedAt time.Time, people bool) error {
	now := n.m.Now()
	about.fillDefaults(now.UTC())
	if n.cfg.ConsoleURL != "" && about.Link == consolePath {
		about.Link = n.cfg.ConsoleURL + consolePath + "?id=" + url.QueryEscape(about.BusinessID)
	}
	rules := n.view.matchingRules(func(r *Rule) bool { return r.matches(&about) })
	if len(rules) > 0 {
		about = n.withoutHidden(ctx, about)
	}
	for _, r := range rules {
		if !firstFailedAt.IsZero() && !now.Before(firstFailedAt.Add(r.DedupeWindow)) {
			continue
		}
		for _, to := range r.Receivers {
			if to.forPeople() && !people {
				continue
			}
			if err := n.createNotice(ctx, &r, to, about, now); err != nil {
				return err
			}
		}
	}
	return nil
}

func (n *Notifier) createNotice(ctx context.Context, r *Rule, to Receiver, about Notification, now time.Time) error {
	usual := about.Key
	about.Key = n.dedupeKey(r, to, &about, now)
	it := newNotice(r, to, about.Key, now, r.DedupeWindow)
	it.GivenUp = about.givenUp
	_, id, _ := strings.Cut(it.key, ".")
	about.ID = fmt.Sprintf("%s-%x", id, now.Unix())
	it.Notification = &about
	if known, _ := n.view.isDuplicate(it.key, now); !known && n.view.isFull(it.lane(), it.GivenUp != "") {
		n.meter.count(to.Kind, outcomeDropped)
		if n.shouldWarn("full") {
			n.log.Warn().Str("rule", r.Name).Str("sink", to.Kind).Msg("dropping notifications: too many are waiting or were sent recently")
		}
		return nil
	}
	queued, err := n.queue(ctx, it)
	if err != nil || queued {
		return err
	}
	if it.GivenUp != "" && about.Key == usual && n.view.givenUp(it.key) != it.GivenUp {
		return mesh.ErrConflict // another notifier just used the key, perhaps for an earlier failure; the feed retries
	}
	n.meter.count(to.Kind, outcomeDuplicate)
	return nil
}

// dedupeKey returns the notification's dedupe key. A final failure gets a separate key if an earlier failure has used
// the usual one, so that it is not dropped as a duplicate.
func (n *Notifier) dedupeKey(r *Rule, to Receiver, about *Notification, now time.Time) string {
	if about.givenUp == "" {
		return about.Key
	}
	usual, own := noticeKeyFor(r, to, about.Key), about.Key+":given-up:"+about.givenUp
	taken, _ := n.view.isDuplicate(usual, now)
	if repeated, _ := n.view.isDuplicate(noticeKeyFor(r, to, own), now); repeated || taken && n.view.givenUp(usual) != about.givenUp {
		return own
	}
	return about.Key
}

// queue stores a new notice, unless a notice with the same key is waiting or was sent within its dedupe window.
func (n *Notifier) queue(ctx context.Context, it *notice) (queued bool, err error) {
	known, revision := n.view.isDuplicate(it.key, it.CreatedAt)
	if known {
		return false, nil
	}
	return n.putDocument(ctx, it.key, it, revision, it.ttl(it.CreatedAt))
}

// shouldWarn returns true at most once a minute for each topic, to keep warnings from flooding the log.
func (n *Notifier) shouldWarn(topic string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Since(n.warned[topic]) < time.Minute {
		return false
	}
	maps.DeleteFunc(n.warned, func(_ string, at time.Time) bool { return time.Since(at) > time.Minute })
	n.warned[topic] = time.Now()
	return true
}

// store writes a notice by compare-and-set, and updates the view without waiting for the watch.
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
