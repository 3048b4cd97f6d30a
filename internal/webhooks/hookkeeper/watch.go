package hookkeeper

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/retry"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
)

const (
	watchInterval = 3 * time.Second
	// quietInterval is the time between looks at the routers and gaps while the queues' stream does not change.
	quietInterval = 15 * time.Second
	// owedInterval is the time between looks at the copies of endpoints that NATS lacks. One may have been removed.
	owedInterval = time.Minute
	// waitsPerInterval slows the checkpoints down when they are large.
	waitsPerInterval = 2000
	// maxFirstLookups bounds the queues whose oldest event is read for one checkpoint. Each read returns a payload.
	maxFirstLookups = 50
)

// A watcher keeps the outbox's checkpoint current, and refills the queues.
type watcher struct {
	*Keeper
	queues hookqueue.Store

	stream   hookqueue.StreamState // at the last look
	lookedAt time.Time
	busy     bool   // the last look has left work, such as a gap
	unheard  bool   // since the last checkpoint, this server has started, or a request for the stream's state has failed
	known    home   // the latest home that this server has seen with all endpoints
	facts    string // what the last checkpoint was made from
	storedAt time.Time
	heldAt   time.Time // the latest time at which those facts still held, by the mesh's clock
}

// WatchQueues runs until ctx ends. It enqueues this outbox's events that a full queue has left out, or that NATS has lost.
func (k *Keeper) WatchQueues(ctx context.Context) error {
	w := &watcher{Keeper: k, queues: hookqueue.Of(k.deps.Mesh), unheard: true}
	for range retry.NowAndEvery(ctx, watchInterval) {
		if err := w.step(ctx); err != nil && ctx.Err() == nil {
			w.busy = true
			k.log.Debug().Err(err).Msg("watch the queues of webhook endpoints") // debug level, because doctor reports gaps that stay
		}
	}
	return nil
}

func (w *watcher) step(ctx context.Context) error {
	stream, err := w.queues.StreamState(ctx)
	if err != nil {
		w.unheard = true
		return err
	}
	err = w.restoreEndpoints(ctx, stream)
	if stream == w.stream && !w.busy && time.Since(w.lookedAt) < quietInterval && !w.deps.Backup.WebhooksLostAt().After(w.storedAt) {
		return err
	}
	w.stream, w.lookedAt, w.busy = stream, time.Now(), false
	err = errors.Join(err, w.look(ctx))
	if err != nil || w.busy {
		err = errors.Join(err, w.refillGaps(ctx))
	}
	return err
}

// restoreDelay lets the admin servers of the other outboxes tell which endpoints were removed. This one may have missed that.
const restoreDelay = 15 * time.Second

func (w *watcher) restoreEndpoints(ctx context.Context, stream hookqueue.StreamState) error {
	if lostAt := w.deps.Backup.WebhooksLostAt(); lostAt.IsZero() || time.Since(lostAt) < restoreDelay {
		return nil
	}
	last, err := w.loadCheckpoint(ctx)
	if err != nil {
		return err
	}
	if here, err := w.readHome(ctx, stream); err != nil || !w.isOriginal(last, here) { // the check admin.backup calls an operator
		return err
	}
	if _, err := w.refillableSources(ctx); err != nil {
		return err
	}
	if err := w.deps.Operator.RefuseReplaced(ctx); err != nil {
		return err
	}
	restored, err := w.deps.Backup.RestoreWebhooks(ctx)
	if restored > 0 {
		w.busy = true
		err = errors.Join(err, w.Reconcile(ctx))
	}
	return err
}

// isOriginal reports whether the checkpoint was made on this server of Postgres, with this store of NATS, or in the sight
// of this process. Otherwise the database may be a physical clone with its own NATS, which must send nothing to partners.
func (w *watcher) isOriginal(c *checkpoint, here home) bool {
	return c.Home.overlaps(here) || c.Home.overlaps(w.known)
}

// A view is what NATS says about the queues. Its parts are read in this order, so that an event which moves on meanwhile
// is in one of them.
type view struct {
	home   home
	all    []*endpoints.Endpoint
	list   []*endpoints.Endpoint // those with a queue
	routed hookqueue.Routed
	gaps   map[string][]hookqueue.Gap
	depths hookqueue.Depths

	facts string // all of that, but for the time and the witnesses' numbers
}

func (w *watcher) read(ctx context.Context) (v view, err error) {
	if v.all, err = w.deps.Endpoints.Current(ctx); err != nil {
		return v, err
	}
	if len(v.all) > 0 { // an idle mesh without endpoints asks Postgres nothing
		if v.home, err = w.readHome(ctx, w.stream); err != nil {
			return v, err
		}
	}
	v.list = slices.DeleteFunc(slices.Clone(v.all), func(e *endpoints.Endpoint) bool { return !e.Queued() })
	var positions map[string]uint64
	if v.routed, positions, err = w.readRouters(ctx, v.list); err != nil {
		return v, err
	}
	if v.gaps, err = w.queues.Gaps(ctx); err != nil {
		return v, err
	}
	v.depths, err = w.queues.Depths(ctx, "*")
	v.facts = fmt.Sprint(w.stream.Run, v.home, len(v.all), len(v.list), positions, v.routed.Behind, v.gaps, v.depths.Waiting, v.depths.Witnesses, v.depths.Senders)
	return v, err
}

var errRouterAhead = errors.New("admin: a webhook router is beyond the end of the events stream, and skips new events")

// readRouters returns how far the endpoints' events are routed. A zero time in Behind says that the router does not tell.
func (w *watcher) readRouters(ctx context.Context, list []*endpoints.Endpoint) (r hookqueue.Routed, positions map[string]uint64, err error) {
	m := w.deps.Mesh
	if _, err := m.Events(ctx); err != nil { // also syncs m.Now with the NATS server's clock
		return r, nil, err
	}
	r, positions = hookqueue.Routed{At: m.Now().UTC(), Behind: map[string]time.Time{}}, map[string]uint64{}
	for _, e := range list {
		for _, consumer := range e.Consumers {
			positions[consumer] = 0
		}
	}
	for consumer := range positions {
		router := endpoints.RouterOf(consumer)
		d, found, err := engine.Of(m).Registry.Durable(ctx, m.Names.OwnerDurable(router))
		if err != nil {
			return r, nil, err
		}
		events, err := m.Events(ctx)
		if err != nil {
			return r, nil, err
		}
		if d.Delivered > events.CachedInfo().State.LastSeq {
			return r, nil, errRouterAhead
		}
		positions[consumer] = d.AckFloor
		if !found {
			r.Behind[consumer] = time.Time{}
			continue
		}
		if d.Lag() == 0 {
			continue
		}
		for _, filter := range d.Filters {
			msg, err := streamread.First(ctx, events, filter, d.AckFloor+1)
			if err != nil {
				return r, nil, err
			}
			if _, known := r.Behind[consumer]; msg != nil && filter == m.Names.ReplayFilter(router) {
				r.Behind[consumer] = time.Time{}
			} else if msg != nil && !known {
				r.Behind[consumer] = msg.Time.UTC()
			}
		}
	}
	return r, positions, nil
}

// look stores a checkpoint if the queues have changed. If NATS may have lost events since the last one, it first adds gaps.
func (w *watcher) look(ctx context.Context) error {
	v, err := w.read(ctx)
	if err != nil {
		return err
	}
	last := w.checkpoint.Load()
	w.unheard = w.unheard && w.stream.Remote
	inDoubt := w.unheard || w.deps.Backup.WebhooksLostAt().After(w.storedAt)
	if v.facts == w.facts && !inDoubt && (!last.owes() || time.Since(w.storedAt) < owedInterval) {
		w.heldAt, w.busy = v.routed.At, last.hasGaps()
		return nil
	}
	w.busy = true // a delivery or an ack may be under way
	if len(v.all) == 0 {
		if v.home, err = w.readHome(ctx, w.stream); err != nil {
			return err
		}
	}
	if last != nil && time.Since(w.storedAt) < watchInterval*time.Duration(len(last.Waits)/waitsPerInterval) {
		return nil
	}
	began := time.Now()
	own, err := w.refillableSources(ctx)
	if err != nil {
		return err
	}
	if last, err = w.loadCheckpoint(ctx); err != nil { // before the witness, which is written first
		return err
	}
	if last.revision == 0 {
		last = &checkpoint{Source: own[0], Run: w.stream.Run, Routed: v.routed}
	}
	for consumer, since := range v.routed.Behind {
		if since.IsZero() {
			v.routed.Behind[consumer] = last.Routed.Until(consumer)
		}
	}
	witness, err := w.queues.Witness(ctx, last.Source)
	if err != nil {
		return err
	}
	if mine := w.checkpoint.Load(); mine != nil && mine.revision == last.revision { // an idle mesh has stored nothing since
		last.Routed.At = w.heldAt
		if witness.Number == last.Witness && witness.Routed.At.Equal(mine.Routed.At) {
			witness.Routed.At = w.heldAt
		}
	}
	inDoubt = inDoubt || !w.stream.Continues(last.Run) || witness.Number < last.Witness
	next := &checkpoint{Source: own[0], Run: w.stream.Run, Routed: v.routed, Waits: map[string]wait{}, Watched: v.depths.Witnesses, revision: last.revision + 1}
	if w.stream.Continues(last.Run) {
		next.Run = last.Run
	}
	next.Senders = v.depths.Senders
	for _, source := range last.Senders {
		if inDoubt && !slices.Contains(next.Senders, source) { // without a doubt, an operator has removed the mark
			w.queues.MarkSender(source)
			next.Senders = append(next.Senders, source)
		}
	}
	if err := w.repair(ctx, next, last, witness, inDoubt, &v); err != nil {
		return err
	}
	next.Home = last.Home
	if w.isOriginal(last, v.home) || !next.owes() {
		next.Home = v.home
	}
	if err := w.addWaits(ctx, next, last, own, v); err != nil {
		return err
	}
	if err := w.addWitness(ctx, next, last, witness); err != nil {
		return err
	}
	if err := w.storeCheckpoint(ctx, next); err != nil {
		return err
	}
	w.checkpoint.Store(next)
	if next.Home == v.home {
		w.known = v.home
	}
	w.facts, w.storedAt, w.heldAt, w.unheard = v.facts, began, v.routed.At, false
	return nil
}

// addWaits adds the waits of the endpoints whose queues have events or gaps.
func (w *watcher) addWaits(ctx context.Context, next, last *checkpoint, own []string, v view) (err error) {
	waiting := map[string]*endpoints.Endpoint{} // a map, so that the lookups go round
	for _, e := range v.list {
		name := endpoints.SubscriptionOf(e.ID)
		v.gaps[name] = slices.DeleteFunc(v.gaps[name], func(g hookqueue.Gap) bool { return !slices.Contains(own, g.Source) })
		if v.depths.Waiting[name]+len(v.gaps[name]) > 0 {
			waiting[name] = e
		}
	}
	lookups := 0
	for name, e := range waiting {
		var first time.Time
		if last.revision == 0 || lookups < maxFirstLookups && v.routed.At.Sub(last.waitsFrom(e)) > 2*routingDelay {
			lookups++
			if first, err = w.queues.FirstStoredAt(ctx, name); err != nil {
				return err
			}
		}
		next.Waits[name] = last.nextWait(e, v.gaps[name], first, v.routed.At)
	}
	return nil
}

var errRestarted = errors.New("admin: NATS has restarted during a checkpoint of the webhook queues")

// addWitness writes the checkpoint's witness. A full stream keeps the former one, which only makes a repair wider.
func (w *watcher) addWitness(ctx context.Context, next, last *checkpoint, old hookqueue.Witness) (err error) {
	next.Witness = max(last.Witness, old.Number) + 1
	if next.Source != last.Source {
		if old, err = w.queues.Witness(ctx, next.Source); err != nil {
			return err
		}
	}
	err = w.queues.ReplaceWitness(ctx, next.Source, old, hookqueue.Witness{Number: next.Witness, Routed: next.Routed})
	if errors.Is(err, hookqueue.ErrFull) {
		next.Witness = old.Number
	} else if err != nil {
		return err
	}
	now, err := w.queues.StreamState(ctx)
	if err == nil && now.Run != w.stream.Run {
		return errRestarted
	}
	return err
}
