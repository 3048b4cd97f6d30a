package relay

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/retry"
	"jetmesh/internal/slowlock"
)

// A routeWatcher keeps the routes up to date. Listing all durables is expensive, and a mesh may have many relays. So
// the watcher lists only when the stream's consumer count changes, or after ListInterval. In between it fetches only
// the durables that this relay publishes to; see routes.stale. Replacing a durable, as `jetmesh subs filter` does,
// keeps the count, so the watcher also lists after a consumer is claimed.
type routeWatcher struct {
	*session
	routes *routes
	lines  *lines

	mu        slowlock.Mutex // serialises refreshes
	consumers int            // the stream's JetStream consumer count at the latest listing
	listedAt  time.Time
	listUntil time.Time         // after a subscription claims a consumer, each refresh lists all durables until this time
	claims    map[string]string // by consumer whose rows wait: the subscription that has claimed it

	streamCreated time.Time // creation time of the events stream when the session began
	streamLast    uint64
	incomplete    bool // some durables did not answer the latest listing
}

const (
	routesInterval     = time.Second     // between refreshes
	maxDurableAge      = 5 * time.Second // a durable in use is fetched again after this long
	maxDurableRequests = 50              // above this many single fetches, a full listing is cheaper
	maxClaimChecks     = 10              // most consumers that one refresh checks for a new owner's claim
	claimToDurableTime = 5 * time.Second // time allowed for an owner to create its durable after claiming a consumer
)

// refresh reads the stream's state and refreshes the stale durables. With fresh, it lists all durables.
func (l *routeWatcher) refresh(ctx context.Context, fresh bool) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	stream, err := l.m.Events(ctx)
	if err != nil {
		return err
	}
	info := stream.CachedInfo()
	if err := l.observeStream(info); err != nil {
		return err
	}
	l.routes.updateLagShare(info)
	if err := l.watchClaims(ctx); err != nil {
		return err
	}
	if fresh || l.incomplete || info.State.Consumers != l.consumers || time.Since(l.listedAt) >= l.tuning.ListInterval || time.Now().Before(l.listUntil) {
		return l.list(ctx, info)
	}
	// An idle owner is otherwise seen only in a listing, but its held rows must go once it is unordered.
	return l.refreshDurablesLocked(ctx, info, l.routes.withOwnersOf(l.lines.holdingConsumers(), l.routes.stale()))
}

// refreshDurables refreshes only the named durables.
func (l *routeWatcher) refreshDurables(ctx context.Context, info *jetstream.StreamInfo, durables []string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.refreshDurablesLocked(ctx, info, durables)
}

func (l *routeWatcher) refreshDurablesLocked(ctx context.Context, info *jetstream.StreamInfo, durables []string) error {
	if len(durables) > maxDurableRequests {
		return l.list(ctx, info)
	}
	for _, name := range durables {
		d, _, err := engine.Of(l.m).Registry.Durable(ctx, name)
		if err != nil { // a listing shows whether the durable is gone or only lacks a leader
			return l.list(ctx, info)
		}
		same, news, lags := l.routes.update(d)
		if !same {
			return l.list(ctx, info)
		}
		if news {
			l.wake.signal()
		}
		if lags {
			l.logLag(d)
		}
	}
	return nil
}

// confirmOwners lists the durables if the owner of a replay among the items has gone or has changed. A replay's subject
// names its owner, so no successor would get it. And a returned message may mean that its owner has become
// ordered. Without a quick answer, the routes stay as they are.
func (l *routeWatcher) confirmOwners(ctx context.Context, items []*item) {
	consumers := map[string]bool{}
	for _, it := range items {
		if it.isReplay() {
			consumers[it.event.Consumer] = true
		}
	}
	if len(consumers) == 0 {
		return
	}
	asking, cancel := context.WithTimeout(ctx, routesInterval)
	defer cancel()
	for consumer := range consumers {
		owner := l.routes.subscription(consumer)
		if owner == "" {
			continue
		}
		d, _, err := engine.Of(l.m).Registry.Durable(asking, l.m.Names.OwnerDurable(owner))
		if err == nil && (!slices.Contains(d.Consumers, consumer) || d.Ordered != l.routes.inOrder(consumer)) {
			_ = l.refresh(ctx, true) // routesLoop reports a failure that lasts
			return
		}
	}
}

// ensureFresh lists the durables unless the last listing is younger than routesInterval. Call it before judging a
// message as lost.
func (l *routeWatcher) ensureFresh(ctx context.Context) error {
	l.mu.Lock()
	known := time.Since(l.listedAt) < routesInterval
	l.mu.Unlock()
	if known {
		return nil
	}
	return l.refresh(ctx, true)
}

// watchClaims checks whether a subscription has claimed a consumer without an owner. A changed claim triggers full
// listings for a while.
func (l *routeWatcher) watchClaims(ctx context.Context) error {
	for _, consumer := range l.routes.needingOwner(maxClaimChecks) {
		name, err := engine.Of(l.m).Registry.ClaimedBy(ctx, consumer)
		if err != nil {
			return err
		}
		if l.claims[consumer] != name {
			l.listUntil = time.Now().Add(claimToDurableTime)
		}
		if len(l.claims) >= maxMissingConsumers {
			clear(l.claims)
		}
		l.claims[consumer] = name
	}
	return nil
}

func (l *routeWatcher) list(ctx context.Context, info *jetstream.StreamInfo) error {
	list, err := engine.Of(l.m).Registry.Durables(ctx)
	unanswered := (*meshtype.UnansweredError)(nil)
	if err != nil && !errors.As(err, &unanswered) {
		return err
	}
	l.incomplete = unanswered != nil
	if l.incomplete {
		list = l.routes.withUnanswered(list, unanswered.Durables)
	}
	l.subscriptions.set(list, time.Now())
	ownerless, err := l.unclaimed(ctx, tappedOnly(list, l.copier.Sources()))
	if err != nil {
		return err
	}
	news, lagging := l.routes.applyListing(list, info.State.LastSeq, ownerless)
	if news {
		l.wake.signal()
	}
	for _, d := range lagging {
		l.logLag(d)
	}
	l.consumers = info.State.Consumers
	l.listedAt = time.Now()
	return nil
}

// unclaimed returns those of the consumers that no subscription has claimed.
func (l *routeWatcher) unclaimed(ctx context.Context, consumers []string) (map[string]bool, error) {
	names := make([]string, len(consumers))
	var asking errgroup.Group
	asking.SetLimit(maxDurableRequests)
	for i, consumer := range consumers {
		asking.Go(func() (err error) {
			names[i], err = engine.Of(l.m).Registry.ClaimedBy(ctx, consumer)
			return err
		})
	}
	err := asking.Wait()
	unclaimed := map[string]bool{}
	for i, consumer := range consumers {
		if names[i] == "" {
			unclaimed[consumer] = true
		}
	}
	return unclaimed, err
}

func (l *routeWatcher) logLag(d meshtype.Durable) {
	l.log.Warn().Str("subscription", d.Subscription).Uint64("lag", d.Lag()).Int("ack_pending", d.AckPending).
		Msg("a subscription lags: further events of its consumers wait in the outbox until it has caught up")
}

// tappedOnly lists the sources that have no durable, while one of their taps has. After a loss of NATS's data, the
// owner may be about to return too.
func tappedOnly(list []meshtype.Durable, sources map[string]string) (consumers []string) {
	owned := map[string]bool{}
	for _, d := range list {
		for _, consumer := range d.Consumers {
			owned[consumer] = true
		}
	}
	for tap, source := range sources {
		if owned[tap] && !owned[source] && !slices.Contains(consumers, source) {
			consumers = append(consumers, source)
		}
	}
	return consumers
}

// routesLoop keeps the routes up to date. While NATS does not respond, the old routes stay valid for up to
// NATSOutage. A deleted or recreated stream ends the session.
func (l *routeWatcher) routesLoop(ctx context.Context) error {
	last := time.Now()
	for range retry.Every(ctx, routesInterval) {
		err := l.refresh(ctx, false)
		switch {
		case err == nil:
			last = time.Now()
		case errors.Is(err, errStreamChanged), errors.Is(err, jetstream.ErrStreamNotFound), time.Since(last) > l.tuning.NATSOutage:
			return err
		default:
			l.logFault(zerolog.DebugLevel, err).Msg("durables cannot be listed")
		}
	}
	return nil
}

// observeStream records the stream's last sequence. It returns errStreamChanged if the stream was recreated or its last
// sequence went back.
func (l *routeWatcher) observeStream(info *jetstream.StreamInfo) error {
	last := info.State.LastSeq
	if !info.Created.Equal(l.streamCreated) || last < l.streamLast {
		return errStreamChanged
	}
	l.streamLast = last
	return nil
}
