package mesh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/engine/sibling"
	"jetmesh/mesh/event"
	"jetmesh/mesh/meshtype"
)

// A Delivery is one attempt to handle one event.
type Delivery[T any] struct {
	event.Event
	Data         T      // the payload, decoded
	Subscription string // the subscription it was delivered to
	Attempt      int    // 1 for the first; runs that were cut off do not count
	Redelivered  bool   // an earlier run may have happened in part: look before you repeat an effect

	note     *string // of the attempt
	stopping <-chan struct{}
	payloads *Payloads // by which a typed handler decodes; nil: as encoding/json does

	publishedAt time.Time
}

// Stopping is closed when the process takes no more events and waits for its handlers: a
// handler that is merely waiting should then return [Postpone].
func (d Delivery[T]) Stopping() <-chan struct{} { return d.stopping }

// Note adds a text to a successful attempt in the event's delivery log, such as another system's
// response: up to 2 KiB, without secrets. Of a failed attempt the log has the error. A later note
// takes the place of an earlier one. It costs a row in the outbox.
func (d Delivery[T]) Note(text string) {
	if d.note != nil {
		*d.note = text
	}
}

// A Handler is told of an event. It returns nil for success, an error to be called again later, or an error wrapped
// by [Permanent] or [RetryAfter]. It may run more than once for the same event, also at the same time in rare cases,
// and must be idempotent by the event's idempotency key. Its context ends at the subscription's Timeout. Payload and
// headers are not the handler's to change: a dead letter is made of them.
type Handler func(ctx context.Context, d Delivery[[]byte]) error

// adapt returns the handler as the engine calls it. If it is typed, it decodes by the given rules.
func (h Handler) adapt(rules Payloads) consume.Handler {
	var payloads *Payloads
	if !rules.isZero() {
		payloads = new(rules)
	}
	return func(ctx context.Context, c consume.Call) error {
		return h(ctx, Delivery[[]byte]{
			Event: *c.Event, Data: c.Event.Payload, Subscription: c.Subscription, Attempt: c.Attempt, Redelivered: c.Redelivered,
			note: c.Note, stopping: c.Stopping, payloads: payloads, publishedAt: c.PublishedAt,
		})
	}
}

// A Subscription runs handlers for the events of one or more consumers, which it owns:
// the outcome of its handler is the event's status. Make one with [On] or [OnRaw], or a listening subscription
// with [Tap], and give it to [Mesh.Handle]; subscriptions of the same name are merged. The zero value of a
// setting means its default; settings of one subscription that disagree fail at start.
type Subscription struct {
	// Name of the subscription and its durable: 1 to 64 of A-Z a-z 0-9 _ -. Default: the
	// consumer. A subscription that owns several consumers needs a name.
	Name string
	// Title says in a few words what its handlers do, for operators; optional.
	Title string
	// MaxRetries for events that bring none of their own, see [Event]; default 10.
	MaxRetries int
	// Concurrency is how many handlers run at once in this process; default 16, at most 10,000. As many messages
	// again are fetched ahead and kept alive, and more while the handlers are fast.
	Concurrency int
	// Limit bounds the handlers of all processes together; default none.
	Limit meshtype.Limit
	// Timeout of one handler run; default 10 min, at most 1000 h.
	Timeout time.Duration
	// AckWait is how long the server waits for a sign of life before it delivers again;
	// default 30 s, at least 1 s. Running handlers send one every third of it. Once the durable
	// exists its setting counts: change it with [Mesh.SetSubscription] or jetmesh subs set.
	AckWait time.Duration
	// Backoff between attempts.
	Backoff event.Backoff
	// Start is where a tap begins; an owner begins with the oldest event.
	Start meshtype.Start
	// Ordered handles the events of each aggregate one at a time, in the order of the stream; an
	// event that failed blocks those behind it, see the package's comment. Default false. Every
	// process of an ordered durable keeps the order. With Ordered an unordered durable is refused:
	// change it with [Mesh.SetSubscription] or jetmesh subs set.
	Ordered bool
	// AwaitHandler is how long an event waits, without an attempt, while no process of the subscription has a handler for its type, as during
	// a deploy; then it fails. Default 10 min. A tap that leaves it unset passes over the types that it has never handled, see [Tap].
	AwaitHandler time.Duration
	// Payloads configures how the typed handlers given here decode payloads. Subscriptions of the same name may differ in it.
	Payloads Payloads

	tap bool

	until  time.Time
	budget *sibling.Budget // nil: only counts bound the messages that it holds
	typed  bool            // its handler decodes by Payloads
	routes map[consume.Route]Handler
	errs   []error
	atEnd  []func()

	databases map[consume.Route]sibling.Database // of the handlers made with outbox.Once

}

// On makes a subscription with one handler for one event type of a consumer. The payload
// is decoded from JSON into T; fields that T does not have are ignored, so that producers
// may add some. A payload that does not decode is dead-lettered at once.
func On[T any](consumer, eventType string, fn func(context.Context, Delivery[T]) error) Subscription {
	if fn == nil {
		return OnRaw(consumer, eventType, nil)
	}
	s := OnRaw(consumer, eventType, func(ctx context.Context, raw Delivery[[]byte]) error {
		d := Delivery[T]{Event: raw.Event, Subscription: raw.Subscription, Attempt: raw.Attempt, Redelivered: raw.Redelivered, note: raw.note, stopping: raw.stopping, publishedAt: raw.publishedAt}
		if err := raw.payloads.decode(&raw.Event, raw.Data, &d.Data); err != nil {
			return invoke.Undecodable(d.Data, err)
		}
		return fn(ctx, d)
	})
	s.typed = true
	return s
}

// OnRaw is the untyped form of [On]: the handler gets the payload's bytes, whatever their
// content type. The event type may be [AnyType].
func OnRaw(consumer, eventType string, fn Handler) Subscription {
	s := Subscription{Name: consumer, routes: map[consume.Route]Handler{{Consumer: consumer, EventType: eventType}: fn}}
	s.errs = append(s.errs, check.Consumer(consumer))
	if eventType != event.AnyType {
		s.errs = append(s.errs, check.Type("eventType", eventType))
	}
	if fn == nil {
		s.errs = append(s.errs, check.Errorf("handler", "for %s %s is nil", consumer, eventType))
	}
	return s
}

// Invalid adds something that is wrong with the subscription, to be reported by [Mesh.Run] with all the
// rest. It is for those who make subscriptions of their own settings.
func (s Subscription) Invalid(err error) Subscription {
	s.errs = append(slices.Clip(s.errs), err)
	return s
}

// AtEnd adds a function that [Mesh.Run] calls when it returns, after the last handler: it releases
// resources that handlers share, such as connections. A subscription is used by one Run.
func (s Subscription) AtEnd(fn func()) Subscription {
	s.atEnd = append(slices.Clip(s.atEnd), fn)
	return s
}

// merge joins the subscriptions by name and fills in defaults; it reports everything
// that is wrong at once.
func merge(subs []Subscription) ([]*consume.Subscription, error) {
	var errs []error
	byName := map[string]*merged{}
	owner := map[string]string{}
	for _, s := range subs {
		errs = append(errs, s.errs...)
		if len(s.routes) == 0 {
			errs = append(errs, check.Errorf("subscription", "%.80q has no handler: make it with On or OnRaw", s.Name))
		}
		into := byName[s.Name]
		if into == nil {
			into = &merged{consume.Subscription{Name: s.Name, Tap: s.tap, Routes: map[consume.Route]consume.Handler{}}}
			byName[s.Name] = into
		}
		if into.Tap != s.tap {
			errs = append(errs, check.Errorf("name", "%s is used for an owner and a tap: give the tap another one", s.Name))
		}
		errs = append(errs, into.take(s))
	}
	var list []*consume.Subscription
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		s := byName[name]
		list = append(list, &s.Subscription)
		errs = append(errs, s.complete())
		if s.Tap {
			continue
		}
		for _, c := range s.Consumers() {
			if other, taken := owner[c]; taken {
				errs = append(errs, check.Errorf("consumer", "%s is owned by two subscriptions, %s and %s", c, other, name))
			}
			owner[c] = name
		}
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return list, nil
}

// merged is the engine's form of the subscriptions of one name, while merge builds it.
type merged struct{ consume.Subscription }

// take adds other's handlers and settings to s.
func (s *merged) take(other Subscription) error {
	var errs []error
	for r, h := range other.routes {
		if _, taken := s.Routes[r]; taken {
			errs = append(errs, check.Errorf("handler", "for %s %s is registered twice", r.Consumer, r.EventType))
		}
		s.Routes[r] = h.adapt(other.Payloads)
	}
	if s.Databases == nil && other.databases != nil {
		s.Databases = map[consume.Route]sibling.Database{}
	}
	maps.Copy(s.Databases, other.databases)
	if !other.typed && !other.Payloads.isZero() {
		errs = append(errs, check.Errorf("payloads", "of subscription %s are for handlers made with On or Once: a raw handler decodes by itself", s.Name))
	}
	if other.Payloads.VersionHeader != "" && other.Payloads.Upcast == nil {
		errs = append(errs, check.Errorf("payloads.versionHeader", "of subscription %s is for Upcast, which is not set", s.Name))
	}
	s.Title, s.Until, s.Budget = cmp.Or(s.Title, other.Title), cmp.Or(s.Until, other.until), cmp.Or(s.Budget, other.budget)
	agree(&errs, s.Name, "maxRetries", &s.MaxRetries, other.MaxRetries)
	agree(&errs, s.Name, "concurrency", &s.Concurrency, other.Concurrency)
	agree(&errs, s.Name, "limit", &s.Limit, other.Limit)
	agree(&errs, s.Name, "timeout", &s.Timeout, other.Timeout)
	agree(&errs, s.Name, "ackWait", &s.AckWait, other.AckWait)
	agree(&errs, s.Name, "backoff.base", &s.Backoff.Base, other.Backoff.Base)
	agree(&errs, s.Name, "backoff.cap", &s.Backoff.Cap, other.Backoff.Cap)
	agree(&errs, s.Name, "awaitHandler", &s.AwaitHandler, other.AwaitHandler)
	agree(&errs, s.Name, "start", &s.Start, other.Start)
	agree(&errs, s.Name, "ordered", &s.Ordered, other.Ordered)
	return errors.Join(errs...)
}

func agree[T comparable](errs *[]error, name, field string, have *T, want T) {
	var zero T
	switch {
	case want == zero || *have == want:
	case *have == zero:
		*have = want
	default:
		*errs = append(*errs, check.Errorf(field, "of subscription %s is set twice, to %v and to %v", name, *have, want))
	}
}

// complete fills in defaults and checks bounds.
func (s *merged) complete() error {
	var errs []error
	require := func(ok bool, field, want string, got any) {
		if !ok {
			errs = append(errs, check.Errorf(field, "of subscription %s must be %s, not %v", s.Name, want, got))
		}
	}
	s.MaxRetries = cmp.Or(s.MaxRetries, bounds.DefaultMaxRetries)
	s.Concurrency = cmp.Or(s.Concurrency, 16)
	s.Timeout = cmp.Or(s.Timeout, 10*time.Minute)
	s.AckWait = cmp.Or(s.AckWait, 30*time.Second)

	if passesOver(s.Tap, s.AwaitHandler) {
		s.PassOver()
	}
	s.AwaitHandler = cmp.Or(s.AwaitHandler, 10*time.Minute)
	s.Backoff = event.Backoff{Base: cmp.Or(s.Backoff.Base, bounds.DefaultBackoffBase), Cap: cmp.Or(s.Backoff.Cap, bounds.DefaultBackoffCap)}
	require(bounds.ValidName(s.Name, bounds.MaxConsumer), "name", "1 to 64 of A-Z a-z 0-9 _ -", fmt.Sprintf("%.80q", s.Name))
	require(len(s.Title) <= 200 && !bounds.HasControl(s.Title), "title", "a line of at most 200 bytes", fmt.Sprintf("%.80q", s.Title))
	require(s.MaxRetries >= event.NoRetries && s.MaxRetries <= 1000, "maxRetries", "between 0 and 1000 or NoRetries", s.MaxRetries)
	require(s.Concurrency >= 1 && s.Concurrency <= 10_000, "concurrency", "between 1 and 10,000", s.Concurrency)
	require(consume.ValidLimit(s.Limit), "limit", "free of negative values, with Per at most 1000h and set only with Rate", fmt.Sprintf("%+v", s.Limit))
	require(s.Timeout > 0 && s.Timeout <= bounds.MaxWait, "timeout", "positive, at most 1000h", s.Timeout)
	require(s.AckWait >= time.Second && s.AckWait <= bounds.MaxWait, "ackWait", "between 1s and 1000h", s.AckWait)
	require(s.AwaitHandler > 0 && s.AwaitHandler <= bounds.MaxWait, "awaitHandler", "positive, at most 1000h", s.AwaitHandler)
	require(s.Backoff.Validate() == nil, "backoff", "positive, with a cap between the base and 1000h", s.Backoff)
	require(s.Tap || s.Start == meshtype.Start{}, "start", "unset, since an owner begins with the oldest event", s.Start)
	require(!s.Start.New || s.Start.Since.IsZero(), "start", "new or since a time", s.Start)
	return errors.Join(errs...)
}

// Tap turns a subscription into a listener beside the owner, under a name of its own: for analytics, webhooks, a cache. It has
// its own progress, failure records, dead letters and maxRetries, and its outcome is not the event's status. A consumer has any
// number of taps, and taps of one name are merged, so that one tap may listen to many consumers:
//
//	m.Handle(mesh.Tap("analytics", mesh.On("orders", "order.created", count)))
//
// A tap passes over, at once, the event types that it has never had a handler for, and records when. Once it gets a handler for such
// a type, jetmesh doctor prints the command that refills those events. A type that any process of the tap handles, or has handled,
// is not passed over: its events wait for a handler and then fail, as do all unhandled events if [Subscription.AwaitHandler] is set.
//
// If a consumer has only taps, its events are dispatched once they are published. An owner that starts later still gets those
// whose rows exist.
//
// Nothing is held back for a tap: messages that its owner has settled are trimmed, see [Gap]. The
// number of retries that an event brings along binds its owner only.
func Tap(name string, s Subscription) Subscription {
	s.Name, s.tap = name, true
	return s
}

// passesOver reports whether a subscription skips the event types that it has never handled. awaitHandler is the
// setting before its default is filled in.
func passesOver(tap bool, awaitHandler time.Duration) bool { return tap && awaitHandler == 0 }

// PublishedAt is when the stream stored the event, by the server's clock. It is zero for a replay or a refill.
func (d Delivery[T]) PublishedAt() time.Time { return d.publishedAt }

// InDatabase is for package outbox: no program can name its arguments.
func (s Subscription) InDatabase(_ sibling.Key, db sibling.Database) Subscription {
	s.databases = map[consume.Route]sibling.Database{}
	for r := range s.routes {
		s.databases[r] = db
	}
	return s
}
