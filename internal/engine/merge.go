package engine

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/defaults"
	"jetmesh/internal/engine/limiter"
	"jetmesh/internal/message/bounds"
	"jetmesh/mesh"
)

// Check reports the invalid settings that [Engine.Run] would report.
func Check(subs []mesh.Subscription) error {
	_, err := merge(subs, mesh.Config{})
	return err
}

// merge combines subscriptions of the same name and fills in defaults. It reports all invalid settings at once.
func merge(subs []mesh.Subscription, inherited mesh.Config) ([]*consume.Subscription, error) {
	errs := []error{checkTasks(subs)}
	var models []*readModel
	byName := map[string]*merged{}
	owner := map[string]string{}
	for _, s := range subs {
		b, x := s.Binding, extraOf(s)
		errs = append(errs, b.Err)
		if x.readModel != nil {
			models = append(models, x.readModel)
		}
		if x.task != nil || x.readModel != nil {
			errs = append(errs, checkOnExhausted(s))
			continue
		}
		if b.Handler == nil {
			errs = append(errs, check.Errorf("subscription", "%.80q has no handler: make it with mesh.Handle or outbox.Handle", s.Name))
		}
		into := byName[s.Name]
		if into == nil {
			into = &merged{Subscription: consume.Subscription{Name: s.Name, Routes: map[consume.Route]consume.Handler{}}}
			if b.Tap != "" {
				into.Sources = map[string]string{}
			}
			byName[s.Name] = into
		}
		if (into.Sources == nil) != (b.Tap == "") {
			errs = append(errs, check.Errorf("name", "%s is used for an owner and a tap: give the tap another one", s.Name))
			continue
		}
		errs = append(errs, into.addHandler(s, inherited.Middleware), into.addTopics(s), into.addSettings(s))
	}
	var list []*consume.Subscription
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		s := byName[name]
		list = append(list, &s.Subscription)
		s.inherit(inherited)
		errs = append(errs, s.complete())
		for _, c := range s.Consumers() {
			if other, taken := owner[c]; taken {
				errs = append(errs, check.Errorf("consumer", "%s is owned by two subscriptions, %s and %s", c, other, name))
			}
			owner[c] = name
		}
	}
	for _, m := range models {
		errs = append(errs, m.attach(list))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return list, nil
}

// merged is the engine's form of the subscriptions of one name, while merge builds it.
type merged struct {
	consume.Subscription
	hasUserHandlers bool // jetmesh's own handlers have their own rules for retries
}

// inherit fills in the mesh's defaults. Before merging, they would collide with a sibling handler's settings.
func (s *merged) inherit(cfg mesh.Config) {
	s.SetsConcurrency = s.Concurrency != 0
	switch {
	case s.hasUserHandlers:
		s.Timeout = cmp.Or(s.Timeout, defaults.Timeout)
		s.FairBy = cmp.Or(s.FairBy, cfg.Defaults.Tenant)
	case len(s.Databases) > 0: // a flow runner, which gives a callback a third of its Timeout
		s.Timeout = cmp.Or(s.Timeout, 3*defaults.Timeout)
	default:
		return
	}
	if s.MaxRetries == 0 {
		s.RetryFor = cmp.Or(s.RetryFor, cfg.RetryFor, defaults.RetryFor)
	}
}

func (s *merged) addSettings(other mesh.Subscription) error {
	var errs []error
	x := extraOf(other)
	if p := other.Payloads; other.Binding.Payload == nil && (p.RefuseUnknown || p.Upcast != nil || p.VersionHeader != "") {
		errs = append(errs, check.Errorf("payloads", "of subscriber %s are for typed handlers: a raw handler decodes by itself", s.Name))
	}
	if other.Binding.Codec != nil && other.Payloads.RefuseUnknown {
		errs = append(errs, check.Errorf("payloads", "of subscriber %s set RefuseUnknown, which applies only to JSON: "+
			"check the fields in the topic's codec", s.Name))
	}
	if other.Payloads.VersionHeader != "" && other.Payloads.Upcast == nil {
		errs = append(errs, check.Errorf("payloads.versionHeader", "of subscriber %s is for Upcast, which is not set", s.Name))
	}
	s.hasUserHandlers = s.hasUserHandlers || !x.builtIn
	s.Title = cmp.Or(s.Title, other.Title)
	s.Budget = cmp.Or(s.Budget, x.budget)
	if other.MaxAttempts < 0 || other.MaxAttempts > 1000 {
		errs = append(errs, check.Errorf("maxAttempts", "of subscriber %s must be between 1 and 1000, not %d", s.Name, other.MaxAttempts))
	} else {
		mergeSetting(&errs, s.Name, "maxAttempts", &s.MaxRetries, other.MaxAttempts)
	}
	mergeSetting(&errs, s.Name, "retryFor", &s.RetryFor, other.RetryFor)
	mergeSetting(&errs, s.Name, "concurrency", &s.Concurrency, other.Concurrency)
	mergeSetting(&errs, s.Name, "limit", &s.Limit, other.Limit)
	mergeSetting(&errs, s.Name, "timeout", &s.Timeout, other.Timeout)
	mergeSetting(&errs, s.Name, "ackWait", &s.AckWait, other.AckWait)
	mergeSetting(&errs, s.Name, "backoff.base", &s.Backoff.Base, other.Backoff.Base)
	mergeSetting(&errs, s.Name, "backoff.cap", &s.Backoff.Cap, other.Backoff.Cap)
	mergeSetting(&errs, s.Name, "awaitHandler", &s.AwaitHandler, other.AwaitHandler)
	mergeSetting(&errs, s.Name, "start", &s.Start, other.Start)
	mergeSetting(&errs, s.Name, "unordered", &s.Unordered, other.Unordered)
	mergeSetting(&errs, s.Name, "anyDatabase", &s.AnyDatabase, other.AnyDatabase)
	mergeSetting(&errs, s.Name, "fairBy", &s.FairBy, other.FairBy)
	return errors.Join(errs...)
}

// addTopics adds the published types that other subscribes to.
func (s *merged) addTopics(other mesh.Subscription) error {
	var errs []error
	for r, from := range topicsOf(other) {
		if other.Binding.Tap != "" {
			errs = append(errs, check.Errorf("tap", "%s cannot subscribe to %s: remove Tap and give the subscriber a name of its own, "+
				"or tap a subscriber's copies with Topic.For", s.Name, r.EventType))
		}
		if have, known := s.Topics[r]; known && have != from {
			errs = append(errs, check.Errorf("from", "of subscriber %s to %s is set twice, to %v and to %v", r.Consumer, r.EventType, have, from))
		}
		put(&s.Topics, r, from)
	}
	return errors.Join(errs...)
}

func mergeSetting[T comparable](errs *[]error, name, field string, have *T, want T) {
	var zero T
	switch {
	case want == zero || *have == want:
	case *have == zero:
		*have = want
	default:
		*errs = append(*errs, check.Errorf(field, "of subscriber %s is set twice, to %v and to %v", name, *have, want))
	}
}

const maxConcurrency = 10_000

// complete fills in defaults and checks bounds.
func (s *merged) complete() error {
	errs := []error{s.completeBatches()}
	require := func(ok bool, field, want string, got any) {
		if !ok {
			errs = append(errs, check.Errorf(field, "of subscriber %s must be %s, not %v", s.Name, want, got))
		}
	}
	s.MaxRetries = cmp.Or(s.MaxRetries, bounds.DefaultMaxRetries)
	s.Concurrency = cmp.Or(s.Concurrency, 16)
	s.Timeout = cmp.Or(s.Timeout, 10*time.Minute) // of jetmesh's own handlers, which limit each of their calls
	s.SetsAckWait = s.AckWait != 0
	s.AckWait = cmp.Or(s.AckWait, defaults.AckWait)
	s.Ordered = !s.Unordered
	s.AwaitHandler = defaults.Wait(s.AwaitHandler, defaults.AwaitHandler)
	s.RetryFor = defaults.Wait(s.RetryFor, 0)
	s.Backoff = mesh.Backoff{Base: cmp.Or(s.Backoff.Base, bounds.DefaultBackoffBase), Cap: cmp.Or(s.Backoff.Cap, bounds.DefaultBackoffCap)}
	require(bounds.ValidName(s.Name, bounds.MaxConsumer), "name", "1 to 64 of A-Z a-z 0-9 _ -", fmt.Sprintf("%.80q", s.Name))
	require(len(s.Title) <= 200 && !bounds.HasControl(s.Title), "title", "a line of at most 200 bytes", fmt.Sprintf("%.80q", s.Title))
	require(s.RetryFor >= 0 && s.RetryFor <= bounds.MaxWait, "retryFor", "mesh.Off or positive, at most 1000h", s.RetryFor)
	require(s.Concurrency >= 1 && s.Concurrency <= maxConcurrency, "concurrency", "between 1 and 10,000", s.Concurrency)
	require(limiter.Valid(s.Limit), "limit", "free of negative values, with Per at most 1000h and set only with Rate", fmt.Sprintf("%+v", s.Limit))
	require(s.Timeout > 0 && s.Timeout <= bounds.MaxWait, "timeout", "positive, at most 1000h", s.Timeout)
	require(s.AckWait >= time.Second && s.AckWait <= bounds.MaxWait, "ackWait", "between 1s and 1000h", s.AckWait)
	require(s.AwaitHandler >= 0 && s.AwaitHandler <= bounds.MaxWait, "awaitHandler", "mesh.Off or positive, at most 1000h", s.AwaitHandler)
	require(s.Backoff.Validate() == nil, "backoff", "positive, with a cap (default 10m) between the base and 1000h", s.Backoff)
	require(s.Sources != nil || s.Start == mesh.Start{}, "start", "unset, since only a tap has a Start", s.Start)
	require(s.FairBy == "" || bounds.IsHeaderName(s.FairBy), "fairBy", "the name of a header that events can have, such as tenant", fmt.Sprintf("%.80q", s.FairBy))
	require(!s.Start.New || s.Start.Since.IsZero(), "start", "new or since a time", s.Start)
	return errors.Join(errs...)
}
