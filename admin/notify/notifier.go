package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"jetmesh/internal/logging"
	"jetmesh/mesh"
)

// Config of a [Notifier]. Zero values mean the documented defaults.
type Config struct {
	Mesh *mesh.Mesh // on a connection of the admin role

	// HTTP sends to webhooks. It decides which addresses may be reached: a rule's target is an operator's, or whoever
	// stole an operator's token. Without it no webhook is sent.
	HTTP HTTPClient
	SMTP SMTP // without an address no mail is sent

	Attempts int           // to send one notification; default 8, 1 to 20. Their backoff is 1s, doubled each time, at most 5m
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

	mu   sync.Mutex
	busy map[string]bool // lanes at work

	overflowed time.Time // when the log was last told of notifications that were dropped
}

const (
	leaseRoom   = 20 * time.Second // of a lease beyond the attempt's timeout
	endTime     = 5 * time.Second  // for noting what was sent, at the end of Run
	giveUpAfter = 24 * time.Hour   // a notification that old is not sent any more
	mostOnWay   = 1000             // notifications that wait in a lane
	mostTold    = 50_000           // notices, with those that only remember what was told
	mostLanes   = 64               // at work at once
)

// New makes a notifier. It starts nothing. Everything wrong with its settings is told by [mesh.FieldError]s, joined.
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
	if cfg.Attempts == 0 {
		cfg.Attempts = 8
	}
	if cfg.Timeout == 0 {
		cfg.Timeout = 10 * time.Second
	}
	if cfg.Attempts < 1 || cfg.Attempts > 20 {
		wrong("attempts", "must be 1 to 20, not %d", cfg.Attempts)
	}
	if cfg.Timeout < 100*time.Millisecond || cfg.Timeout > time.Minute {
		wrong("timeout", "must be 100ms to 1m, not %s", cfg.Timeout)
	}
	errs = append(errs, cfg.SMTP.complete())
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	n := &Notifier{
		Rules: NewRules(cfg.Mesh), cfg: cfg, m: cfg.Mesh, log: cfg.Logger, view: newView(mesh.Documents{Mesh: cfg.Mesh, Bucket: cfg.Mesh.Names.RulesBucket()}), busy: map[string]bool{},
		sinks: map[string]sink{KindSubject: subjectSink{cfg.Mesh}, KindWebhook: webhookSink{cfg.HTTP}, KindEmail: emailSink{cfg.SMTP}},
	}
	n.meter = newMeters(n.view.waits)
	return n, nil
}

// Collector has the notifier's metrics.
func (n *Notifier) Collector() prometheus.Collector { return n.meter }

// Run notifies until ctx ends; what is being sent then is sent first. Faults of NATS it waits out.
func (n *Notifier) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	wg.Go(func() {
		n.view.follow(ctx, func(err error) { n.logFault(err, "rules of notifications cannot be followed, trying again") })
	})
	for _, of := range n.feeds() {
		wg.Go(func() { n.keep(ctx, "failures cannot be read for notifications, reading again", of.follow) })
	}
	wg.Go(func() { n.send(ctx) })
	wg.Wait()
	return nil
}

// keep runs rounds one after the other until ctx ends, with growing pauses while they fail.
func (n *Notifier) keep(ctx context.Context, what string, round func(context.Context) error) {
	pause := 100 * time.Millisecond
	for ctx.Err() == nil {
		err := round(ctx)
		if err == nil {
			pause = 100 * time.Millisecond
			continue
		}
		if ctx.Err() == nil {
			n.logFault(err, what)
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
		pause = min(2*pause, 10*time.Second)
	}
}

// Notify tells whoever a rule names of something that has failed, once within the rule's dedupe window: it returns when
// that is stored, so that it will be sent even if this process ends. Source is needed, and whatever is known; see
// [Notification] for what is made up. It works while [Notifier.Run] does, else it returns an error after some seconds.
func (n *Notifier) Notify(ctx context.Context, about Notification) error {
	if !slices.Contains(Sources(), about.Source) {
		return &mesh.FieldError{Field: "source", Reason: fmt.Sprintf("is unknown: %.80q", about.Source)}
	}
	if err := n.view.agree(ctx, always); err != nil {
		return err
	}
	return n.notify(ctx, about, time.Time{})
}

// notify stores a notice for each receiver. mended is when something that is in order by now had failed first; then only
// rules whose dedupe window holds that moment tell of it, since they remember whether they told of it then.
func (n *Notifier) notify(ctx context.Context, about Notification, mended time.Time) error {
	now := n.m.Now()
	about.complete(now.UTC())
	if n.cfg.ConsoleURL != "" && about.Link == consolePath {
		about.Link = n.cfg.ConsoleURL + consolePath + "?id=" + url.QueryEscape(about.BusinessID)
	}
	for _, r := range n.view.matching(&about) {
		if !mended.IsZero() && !now.Before(mended.Add(r.DedupeWindow)) {
			continue
		}
		for _, to := range r.Receivers {
			if err := n.create(ctx, &r, to, about, now); err != nil {
				return err
			}
		}
	}
	return nil
}

func (n *Notifier) create(ctx context.Context, r *Rule, to Receiver, about Notification, now time.Time) error {
	key := noticeOf(r, to, about.Key)
	about.ID = key[len(noticeKey):] + fmt.Sprintf("-%x", now.Unix())
	made := &notice{State: stateWaiting, RuleID: r.ID, Receiver: &to, Notification: &about, CreatedAt: now.UTC(), DedupeUntil: now.Add(r.DedupeWindow).UTC(), key: key}
	switch known, all, waiting := n.view.known(key, made.lane(), now); {
	case known:
		n.meter.count(to.Kind, outcomeDuplicate)
		return nil
	case all >= mostTold || waiting >= mostOnWay:
		n.meter.count(to.Kind, outcomeDropped)
		n.overflow(r, to)
		return nil
	}
	switch err := n.store(ctx, made, 0); {
	case errors.Is(err, mesh.ErrConflict):
		n.meter.count(to.Kind, outcomeDuplicate)
		return nil
	default:
		return err
	}
}

// overflow is said once a minute: there are many.
func (n *Notifier) overflow(r *Rule, to Receiver) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Since(n.overflowed) < time.Minute {
		return
	}
	n.overflowed = time.Now()
	n.log.Warn().Str("rule", r.ID).Str("sink", to.Kind).Msg("notifications are dropped, since too many wait or were sent")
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
	logging.Retry(n.log, err).Str("what", what).Msg("a part of the notifier has failed and begins again")
}
