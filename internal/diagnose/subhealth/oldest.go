package subhealth

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

// ages tell how long a subscription's events have waited. A zero time means that they are young, or that it is unread.
type ages struct {
	oldest time.Time // when the oldest waiting message was stored
	// backlog is a time by which a message that is not retrying was stored, if there is one. The oldest message may just
	// wait for its retry.
	backlog time.Time
	unread  bool
}

// add takes an event into account that is not retrying, and has waited since a time.
func (a *ages) add(since time.Time) {
	for _, at := range []*time.Time{&a.oldest, &a.backlog} {
		if at.IsZero() || since.Before(*at) {
			*at = since
		}
	}
}

// Oldest holds the ages of waiting messages, by durable.
type Oldest map[string]oldest

type oldest struct {
	ages
	durable   meshtype.Durable // its state when the ages were read
	checkedAt time.Time
}

// of returns the ages for a durable that has waiting messages. If it has moved since, they are too high.
func (all Oldest) of(d *meshtype.Durable) ages {
	o := all[d.Name]
	if !o.durable.Created.Equal(d.Created) {
		return ages{}
	}
	if o.durable.Pending == 0 && d.Lag() > o.durable.Lag() {
		o.backlog = time.Time{} // it is the time of a message before the new ones, which may be retrying
	}
	return o.ages
}

// A subscription that keeps acking is asked about once in recheckAfter, if at most fewWaiting messages wait and the
// oldest was young.
const (
	fewWaiting   = 100
	youngFor     = 5 * time.Second
	recheckAfter = time.Minute
)

// ReadOldest reads the ages of each subscription's waiting messages. With the previous result, it asks only about
// subscriptions that have stalled since, or that work off a backlog. It marks what it cannot read in time.
func ReadOldest(ctx context.Context, m *mesh.Mesh, subs []meshtype.SubscriptionState, previous Oldest) Oldest {
	all, now := Oldest{}, m.Now()
	var unread []*meshtype.Durable
	for i := range subs {
		d := subs[i].Durable
		if subs[i].Lag() == 0 {
			continue
		}
		o := previous[d.Name]
		seen := o.durable.Created.Equal(d.Created)
		if !seen {
			o = oldest{durable: *d, checkedAt: now}
		}
		stalled := seen && o.durable.AckFloor == d.AckFloor
		known := !o.oldest.IsZero()
		switch {
		case stalled && known && o.durable.Delivered == d.Delivered && (o.durable.Pending > 0 || o.durable.Lag() == d.Lag()):
			o.checkedAt = now
			o.unread = false
		case stalled, o.unread, known && now.Sub(o.oldest) > youngFor, previous == nil, d.Lag() > fewWaiting, now.Sub(o.checkedAt) > recheckAfter:
			o.unread = !known || now.Sub(o.checkedAt) > recheckAfter // unless the read below succeeds
			unread = append(unread, d)
		default:
			o = oldest{durable: *d, checkedAt: o.checkedAt}
		}
		all[d.Name] = o
	}
	slices.SortStableFunc(unread, func(a, b *meshtype.Durable) int { return all[a.Name].checkedAt.Compare(all[b.Name].checkedAt) }) // so that each gets its turn
	if err := all.read(ctx, m, unread); err != nil {
		m.Logger().Debug().Err(err).Msg("cannot read the age of waiting events")
	}
	return all
}

func (all Oldest) read(ctx context.Context, m *mesh.Mesh, durables []*meshtype.Durable) error {
	if len(durables) == 0 {
		return nil
	}
	stream, err := m.JetStream().Stream(ctx, m.Names.EventsStream())
	if err != nil {
		return err
	}
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(8)
	for _, d := range durables {
		g.Go(func() error {
			found, err := readAges(ctx, stream, d)
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				all[d.Name] = oldest{found, *d, m.Now()}
			}
			return err
		})
	}
	return g.Wait()
}

// readAges takes the backlog's age from the first undelivered message. If all are delivered, NATS does not tell which
// are acked, so it takes the newest.
func readAges(ctx context.Context, stream jetstream.Stream, d *meshtype.Durable) (a ages, err error) {
	if a.oldest, err = firstStored(ctx, stream, d.Filters, d.AckFloor+1); err != nil {
		return a, err
	}
	switch {
	case d.AckPending == 0:
		a.backlog = a.oldest
	case d.Pending > 0:
		a.backlog, err = firstStored(ctx, stream, d.Filters, d.Delivered+1)
	default:
		a.backlog, err = lastStored(ctx, stream, d.Filters)
	}
	return a, err
}

func firstStored(ctx context.Context, stream jetstream.Stream, filters []string, from uint64) (at time.Time, err error) {
	for _, filter := range filters {
		msg, err := streamread.First(ctx, stream, filter, from)
		if err != nil {
			return at, err
		}
		if msg != nil && (at.IsZero() || msg.Time.Before(at)) {
			at = msg.Time.UTC()
		}
	}
	return at, nil
}

func lastStored(ctx context.Context, stream jetstream.Stream, filters []string) (at time.Time, err error) {
	for _, filter := range filters {
		msg, err := stream.GetLastMsgForSubject(ctx, filter)
		if err != nil && !errors.Is(err, jetstream.ErrMsgNotFound) {
			return at, err
		}
		if err == nil && msg.Time.After(at) {
			at = msg.Time.UTC()
		}
	}
	return at, nil
}
