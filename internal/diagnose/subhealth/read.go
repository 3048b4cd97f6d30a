package subhealth

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/hookqueue"
	"jetmesh/internal/natsx/hookstream"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/internal/retry"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
)

// readTimeout bounds [Read]. What takes longer leaves the facts incomplete.
const readTimeout = 5 * time.Second

// Read gathers the facts from NATS alone. It counts failure records, so it misses the failed events that only an
// outbox's rows know: postponed ones, and those from before a lost store.
func Read(ctx context.Context, m *mesh.Mesh, subs []mesh.SubscriptionState) *Facts {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	f := &Facts{Now: m.Now(), Failures: map[string]Failures{}, Endpoints: map[string]Endpoint{}, Emptying: map[string]bool{}}
	var g errgroup.Group
	g.Go(func() error { f.Oldest = ReadOldest(ctx, m, subs, nil); return nil })
	g.Go(func() (err error) { f.NoRelay, err = NoRelayRuns(ctx, m); return err })
	g.Go(func() error {
		processes, err := upkeep.Processes(ctx, m)
		if err == nil {
			f.SetProcesses(processes)
		}
		return err
	})
	g.Go(func() error {
		return meshaccess.Engine(m).Ledger.EachRecord(ctx, func(r *mesh.Record, _ uint64) {
			switch n := f.Failures[r.Subscription]; {
			case r.Status != mesh.RecordFailed:
			case r.Exhausted:
				f.Failures[r.Subscription] = Failures{n.Retrying, n.Exhausted + 1}
			default:
				f.Failures[r.Subscription] = Failures{n.Retrying + 1, n.Exhausted}
			}
		})
	})
	g.Go(func() error {
		all, err := subscribers.Open(m.JetStream(), m.Names).All(ctx)
		for _, s := range all {
			f.Emptying[s.Consumer] = s.AwaitsEmptying()
		}
		return err
	})
	g.Go(func() error { return f.readEndpoints(ctx, m) })
	if slices.ContainsFunc(subs, func(s mesh.SubscriptionState) bool { return strings.HasPrefix(s.Name, hookstream.QueuePrefix) }) {
		g.Go(func() error { f.readQueues(ctx, m); return nil })
	}
	f.Incomplete = g.Wait() != nil
	return f
}

func (f *Facts) readEndpoints(ctx context.Context, m *mesh.Mesh) error {
	all, err := endpoints.NewRegistry(m).List(ctx)
	if err != nil {
		return err
	}
	for i := range all {
		f.Endpoints[endpoints.SubscriptionOf(all[i].ID)] = Endpoint{}
	}
	states, err := webhook.NewStates(m).All(ctx)
	for _, s := range states {
		f.Endpoints[s.Subscription] = Endpoint{s.Disabled, s.ChangedBy == "jetmesh", s.PausedUntil.After(f.Now), !s.FailingSince.IsZero()}
	}
	return err
}

// readQueues ignores errors, because the stream of the queues is optional.
func (f *Facts) readQueues(ctx context.Context, m *mesh.Mesh) {
	f.Queued, _ = hookqueue.Of(m).Waiting(ctx, "*")
	backlogs, _ := hookqueue.Of(m).Backlogs(ctx)
	f.QueuedAt = map[string]time.Time{}
	for _, b := range backlogs {
		f.QueuedAt[b.Queue] = b.Oldest.UTC()
	}
}

// NoRelayRuns reports whether no relay of the mesh reads outcomes. It looks several times, because one look could fall
// between two pull requests.
func NoRelayRuns(ctx context.Context, m *mesh.Mesh) (bool, error) {
	const looks, pause = 3, 50 * time.Millisecond
	for look := range time.Duration(looks) {
		if err := retry.Sleep(ctx, look*pause); err != nil {
			return false, err
		}
		readers, err := meshaccess.Engine(m).Registry.OutcomeReaders(ctx)
		if err != nil || slices.ContainsFunc(readers, func(r registry.OutcomeReader) bool { return r.Waiting > 0 }) {
			return false, err
		}
	}
	return true, nil
}

// Oldest holds, by durable, when its oldest unacked message was stored.
type Oldest map[string]oldest

type oldest struct {
	created time.Time // of the durable
	floor   uint64
	at      time.Time // zero if it was not read
}

// of returns the time for a durable that has waiting messages. If its ack floor has moved since, the time is too early.
func (all Oldest) of(d *mesh.Durable) time.Time {
	if o := all[d.Name]; d.Lag() > 0 && o.created.Equal(d.Created) {
		return o.at
	}
	return time.Time{}
}

// A subscription that keeps acking is not asked about if at most fewWaiting messages wait, and the oldest was young.
const fewWaiting, youngFor = 100, 5 * time.Second

// ReadOldest reads the time of each subscription's oldest unacked message. With the previous result, it asks only about
// subscriptions that have stalled since, or that work off a backlog. It leaves out what it cannot read in time.
func ReadOldest(ctx context.Context, m *mesh.Mesh, subs []mesh.SubscriptionState, previous Oldest) Oldest {
	all := Oldest{}
	var unread []*mesh.Durable
	for i := range subs {
		d := subs[i].Durable
		if d == nil || d.Lag() == 0 {
			continue
		}
		before := previous[d.Name]
		if !before.created.Equal(d.Created) {
			before = oldest{}
		}
		stalled := !before.created.IsZero() && before.floor == d.AckFloor
		switch {
		case !before.at.IsZero() && stalled:
			all[d.Name] = before
		case !before.at.IsZero() && m.Now().Sub(before.at) > youngFor:
			// Its old time stays if it is not read.
			all[d.Name] = before
			unread = append(unread, d)
		default:
			all[d.Name] = (oldest{created: d.Created, floor: d.AckFloor})
			if stalled || previous == nil || d.Lag() > fewWaiting {
				unread = append(unread, d)
			}
		}
	}
	slices.SortStableFunc(unread, func(a, b *mesh.Durable) int { return all[a.Name].at.Compare(all[b.Name].at) }) // so that each gets its turn
	if len(unread) == 0 {
		return all
	}
	stream, err := m.JetStream().Stream(ctx, m.Names.EventsStream())
	if err != nil {
		return all
	}
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(8)
	for _, d := range unread {
		g.Go(func() error {
			var at time.Time
			for _, filter := range d.Filters {
				msg, err := streamread.First(ctx, stream, filter, d.AckFloor+1)
				if err != nil {
					return err
				}
				if msg != nil && (at.IsZero() || msg.Time.Before(at)) {
					at = msg.Time.UTC()
				}
			}
			mu.Lock()
			defer mu.Unlock()
			all[d.Name] = oldest{d.Created, d.AckFloor, at}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		m.Logger().Debug().Err(err).Msg("cannot read the age of waiting events")
	}
	return all
}
