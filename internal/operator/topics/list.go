package topics

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// A Listing describes the topics of a whole mesh. Its numbers come from the outboxes' reports, which an active relay
// updates every few seconds.
type Listing struct {
	Topics   []Topic  `json:"items"`    // sorted by type
	Outboxes []Outbox `json:"outboxes"` // sorted by name
}

// A Topic is an event type that was published, has a retention of its own, or has a subscriber.
type Topic struct {
	Type      string    `json:"eventType"`
	Published int64     `json:"published"` // events ever published, in all outboxes
	Kept      int64     `json:"kept"`      // events that are still in the logs
	Oldest    time.Time `json:"oldest,omitzero"`
	Newest    time.Time `json:"newest,omitzero"`
	Logs      []Log     `json:"logs"`
	// Subscribers is sorted by consumer; without subscribers, the events just stay in the log.
	Subscribers []Subscriber `json:"subscribers"`
	// Unsubscribed lists the consumers that an operator has removed.
	Unsubscribed []string `json:"unsubscribed"`
}

// A Log describes the events of a [Topic] that one outbox holds.
type Log struct {
	Source      string    `json:"source"` // the outbox's id
	Outbox      string    `json:"outbox"` // the outbox's name
	Published   int64     `json:"published"`
	Kept        int64     `json:"kept"`
	Oldest      time.Time `json:"oldest,omitzero"`
	Newest      time.Time `json:"newest,omitzero"`
	PurgedUntil time.Time `json:"purgedUntil,omitzero"` // events up to this time were purged
	Retention   Retention `json:"retention"`            // the effective retention, never DefaultRetention
	// DefaultRetention is the relay's setting for types without their own retention; 0 if its report lacks it.
	DefaultRetention Retention `json:"defaultRetention,omitempty"`
}

// A Subscriber is one consumer's subscription to a [Topic].
type Subscriber struct {
	Consumer string    `json:"consumer"`
	Start    time.Time `json:"start,omitzero"` // time from which the subscriber gets events; zero means the oldest
	Run      int       `json:"run"`            // a counter that rises with each rebuild
	Lag      int64     `json:"lag"`            // events of this type that are not copied yet, in all outboxes
	// Stopped says why an outbox copies nothing for the consumer at present: one of the Stopped constants, or "".
	Stopped   string   `json:"stopped,omitempty"`
	StoppedIn []string `json:"stoppedIn,omitempty"` // names of the outboxes that have stopped copying
	// Subscription is the name of the subscription that owns the consumer, or "" if there is none. Waiting counts that
	// subscription's pending and unacked messages, across all its event types and consumers.
	Subscription string `json:"subscription,omitempty"`
	Waiting      int64  `json:"waiting"`
	Paused       bool   `json:"paused"`
	// AwaitsEmptying means that a rebuild waits for an operator to empty the read model, and to resume the subscription.
	AwaitsEmptying bool `json:"awaitsEmptying,omitempty"`
	// DeclaredRetention is the retention that the subscriber's code declares, or 0. No outbox keeps the type for less.
	DeclaredRetention Retention `json:"declaredRetention,omitempty"`
}

// Values of Subscriber.Stopped.
const (
	StoppedUnsettled  = subscribers.StoppedUnsettled // earlier copies are not handled yet
	StoppedExhausted  = subscribers.StoppedExhausted // too many copies have failed, or wait behind one that has
	StoppedFailing    = subscribers.StoppedFailing   // copies cannot be counted or inserted; the relay's log says why
	StoppedRebuilding = "rebuilding"                 // the outbox has not applied the latest rebuild yet
)

// An Outbox is an outbox whose relay has reported on topics.
type Outbox struct {
	Source     string    `json:"source"`
	Name       string    `json:"name"`       // the name shown in the console; by default the database's name
	ReportedAt time.Time `json:"reportedAt"` // a relay reports only changes, so an old report can be current
	// Stale means that the numbers may be out of date. Either the outbox has no active relay, or its relay does not
	// apply changes to subscribers.
	Stale bool `json:"stale"`
	// OmittedTypes counts the outbox's event types that are missing from the listing, because a report has room for
	// only about 5,000 types.
	OmittedTypes int `json:"omittedTypes,omitempty"`
}

// List returns all topics with their outboxes and subscribers.
func (o Operator) List(ctx context.Context) (Listing, error) {
	if _, err := o.Mesh.Events(ctx); err != nil { // the reply syncs the mesh's clock with the server
		return Listing{}, err
	}
	all, err := o.store().All(ctx)
	if err != nil {
		return Listing{}, err
	}
	reports, err := o.store().NamedReports(ctx)
	if err != nil {
		return Listing{}, err
	}
	var durables []meshtype.Durable
	if len(all) > 0 {
		if durables, err = engine.Of(o.Mesh).Registry.Durables(ctx); err != nil {
			return Listing{}, err
		}
	}
	outboxes, err := o.outboxes(ctx, reports)
	return Listing{topicsOf(all, reports, ownersOf(durables)), outboxes}, err
}

func topicsOf(all []subscribers.Subscriber, reports []subscribers.Report, owners map[string]meshtype.Durable) []Topic {
	byType := map[string]*Topic{}
	topic := func(eventType string) *Topic {
		if byType[eventType] == nil {
			byType[eventType] = &Topic{Type: eventType, Logs: []Log{}, Subscribers: []Subscriber{}, Unsubscribed: []string{}}
		}
		return byType[eventType]
	}
	for _, r := range reports {
		for eventType, log := range r.Types {
			topic(eventType).addLog(r, log)
		}
	}
	for _, s := range all {
		for _, eventType := range s.Active() {
			t := topic(eventType)
			t.Subscribers = append(t.Subscribers, subscriberOf(s, eventType, reports, owners[s.Consumer]))
		}
	}
	for _, s := range all {
		for eventType, entry := range s.Topics {
			// Do not list a type that has only removed subscribers, or a mistyped name would stay forever.
			if t := byType[eventType]; t != nil && entry.Removed {
				t.Unsubscribed = append(t.Unsubscribed, s.Consumer)
			}
		}
	}
	list := make([]Topic, 0, len(byType))
	for _, eventType := range slices.Sorted(maps.Keys(byType)) {
		list = append(list, *byType[eventType])
	}
	return list
}

func (t *Topic) addLog(r subscribers.Report, log subscribers.TypeReport) {
	retention := Retention(log.Retention)
	if log.Retention == 0 {
		retention = Forever
	}
	t.Logs = append(t.Logs, Log{r.Source, r.Name, log.Published, log.Kept, log.Oldest, log.Newest, log.PurgedUntil, retention, Retention(r.DefaultRetention)})
	t.Published += log.Published
	t.Kept += log.Kept
	if t.Oldest.IsZero() || !log.Oldest.IsZero() && log.Oldest.Before(t.Oldest) {
		t.Oldest = log.Oldest
	}
	if log.Newest.After(t.Newest) {
		t.Newest = log.Newest
	}
}

func subscriberOf(s subscribers.Subscriber, eventType string, reports []subscribers.Report, owner meshtype.Durable) Subscriber {
	to := Subscriber{
		Consumer: s.Consumer, Start: s.Topics[eventType].Start, Run: s.Run,
		Subscription: owner.Subscription, Waiting: int64(owner.Backlog()), Paused: owner.Paused, AwaitsEmptying: s.AwaitsEmptying(),
		DeclaredRetention: Retention(s.Marks.Keep[eventType].For),
	}
	if to.DeclaredRetention == Retention(mesh.Forever) {
		to.DeclaredRetention = Forever
	}
	for _, r := range reports {
		if _, publishes := r.Types[eventType]; !publishes {
			continue
		}
		p := r.Consumers[s.Consumer]
		to.Lag += p.Lag[eventType]
		if p.Run < s.Run {
			p.Stopped = StoppedRebuilding
		}
		if p.Stopped == "" {
			continue
		}
		to.StoppedIn = append(to.StoppedIn, r.Name)
		if to.Stopped == "" || to.Stopped == StoppedUnsettled { // prefer the reasons that need an operator
			to.Stopped = p.Stopped
		}
	}
	return to
}

// reportStaleAfter is how long a relay may take to report a change of subscribers.
const reportStaleAfter = 10 * time.Second

func (o Operator) outboxes(ctx context.Context, reports []subscribers.Report) ([]Outbox, error) {
	list := make([]Outbox, len(reports))
	if len(reports) == 0 {
		return list, nil
	}
	revision, changedAt, err := o.store().IndexChange(ctx)
	if err != nil {
		return nil, err
	}
	absent, err := o.absentRelays(ctx, reports)
	for i, r := range reports {
		behind := r.Index < revision && o.Mesh.Now().Sub(changedAt) > reportStaleAfter
		list[i] = Outbox{Source: r.Source, Name: r.Name, ReportedAt: r.At, Stale: behind || absent[r.Source], OmittedTypes: r.OmittedTypes}
	}
	return list, err
}

// absentRelays returns the outboxes whose outcomes no relay reads. It checks several times, because a single check
// could fall between two pull requests of a running relay.
func (o Operator) absentRelays(ctx context.Context, reports []subscribers.Report) (map[string]bool, error) {
	const looks, pause = 3, 50 * time.Millisecond
	absent := map[string]bool{}
	for _, r := range reports {
		if o.Mesh.Now().Sub(r.At) > reportStaleAfter {
			absent[r.Source] = true
		}
	}
	first := map[string]registry.OutcomeReader{}
	for look := 0; look < looks && len(absent) > 0; look++ {
		if err := retry.Sleep(ctx, time.Duration(look)*pause); err != nil {
			return nil, err
		}
		readers, err := engine.Of(o.Mesh).Registry.OutcomeReaders(ctx)
		if errors.As(err, new(*meshtype.UnansweredError)) {
			return nil, nil // NATS is electing leaders, which says nothing about relays
		}
		if err != nil {
			return nil, err
		}
		for _, r := range readers {
			if look == 0 {
				first[r.Source] = r
			}
			if r.Waiting > 0 || r.AckPending != first[r.Source].AckPending {
				delete(absent, r.Source)
			}
		}
	}
	return absent, nil
}
