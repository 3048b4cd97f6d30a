package peers

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/bucket"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/operator"
	"jetmesh/internal/slowlock"
)

const (
	silentAfter    = 30 * time.Second
	sampleInterval = 10 * time.Second
	hurriedSamples = time.Second // the least time between samples that readers cause
)

// A relayWatch tells from the durables of the outcomes which outboxes have an active relay. It needs neither their
// databases nor their admin servers.
type relayWatch struct {
	sampled chan struct{} // closed after the first sample
	wake    chan struct{}

	sampling    slowlock.Mutex // held during a sample, so that an older one cannot overwrite a newer one
	mu          sync.Mutex
	relays      map[string]relay // by source id; replaced, never changed
	dropped     map[string]bool  // the source ids that have a successor
	sampledAt   time.Time
	silentAfter time.Duration
	listed      bool // a sample has succeeded
}

type relay struct {
	state      client.OutboxInfoRelay
	database   string    // from the relay's report on topics, if the outbox is not announced
	location   string    // of its outbox; "" if its durable does not record that
	progress   uint64    // rises when the relay takes or acks outcomes
	activeAt   time.Time // zero if unknown
	quietSince time.Time // the first of the latest samples without a sign of the relay
}

// SetSilentAfter changes how long a relay may be absent before it counts as silent. It is for tests.
func (p *Peers) SetSilentAfter(d time.Duration) {
	p.relays.mu.Lock()
	defer p.relays.mu.Unlock()
	p.relays.silentAfter = d
}

// SampleRelays reads the state of the relays now. It is for tests.
func (p *Peers) SampleRelays(ctx context.Context) { p.relays.sample(ctx, p) }

func (w *relayWatch) states() map[string]relay {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.relays
}

// blind reports whether all samples so far have failed, so that outboxes without an admin server are unknown.
func (w *relayWatch) blind() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.listed && !w.sampledAt.IsZero()
}

// hurry asks for a sample unless the last one is recent.
func (w *relayWatch) hurry() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.sampledAt) > hurriedSamples {
		wake(w.wake)
	}
}

func (p *Peers) watchRelays(ctx context.Context) {
	for {
		interval := sampleInterval
		if p.relays.blind() {
			interval = hurriedSamples
		}
		select {
		case <-ctx.Done():
			return
		case <-p.relays.wake:
		case <-time.After(interval):
		}
		p.relays.sample(ctx, p)
		closeOnce(p.relays.sampled)
	}
}

func (w *relayWatch) sample(ctx context.Context, p *Peers) {
	w.sampling.Lock()
	defer w.sampling.Unlock()
	ctx, cancel := context.WithTimeout(ctx, bucket.Timeout)
	defer cancel()
	names := p.cfg.Mesh.Names
	infos, unanswered, err := p.js.Durables(ctx, names.OutcomesStream())
	w.mu.Lock()
	before, limit, now := w.relays, w.silentAfter, time.Now()
	w.mu.Unlock()

	// A relay cannot be seen while NATS fails, and that time does not count as silence.
	relays := map[string]relay{}
	if err != nil {
		p.log.Debug().Err(err).Msg("cannot read the state of the relays")
		for source := range before {
			unanswered = append(unanswered, names.OutcomesDurable(source))
		}
	}
	for _, durable := range unanswered {
		if source, ok := strings.CutPrefix(durable, names.OutcomesDurable("")); ok {
			r := before[source]
			r.state = client.OutboxRelayUnknown
			r.quietSince = time.Time{}
			relays[source] = r
		}
	}
	dropped := map[string]bool{}
	ownPlace := p.ownPlace(infos)
	for _, info := range infos {
		source, ok := strings.CutPrefix(info.Config.Durable, names.OutcomesDurable(""))
		if !ok {
			continue
		}
		recorded := operator.RecordedOutbox(info.Config.Metadata)
		if registry.HasSuccessor(info) || ownPlace != "" && recorded.Place == ownPlace && p.takeOver(ctx, source, recorded) {
			dropped[source] = true
			continue
		}
		r, seen := before[source]
		r = r.after(info, seen, now, limit)
		if recorded.Schema != "" {
			r.location = bucket.Location(recorded.Home, recorded.Schema)
		}
		// An outbox that had no id yet after this relay's first start is a later one in the same schema.
		if e, _ := p.directory.entry(r.location); r.state == client.OutboxRelaySilent && e.At.After(info.Created) {
			r.location = ""
		}
		if r.database == "" && !p.directory.announced(source) {
			if report, err := subscribers.Open(p.cfg.Mesh.JetStream(), names).Report(ctx, source); err == nil {
				r.database = report.Database()
			}
		}
		relays[source] = r
	}
	// An outbox gets its source id from its first relay. Without the id, that relay would look like another outbox's.
	if own := p.cfg.Outbox.Last.Load(); own != nil && own.Source == "" && len(relays) > len(before) {
		if _, err := p.cfg.Outbox.Read(ctx); err != nil {
			p.log.Debug().Err(err).Msg("cannot read the ids of this outbox")
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.relays = relays
	w.dropped = dropped
	w.sampledAt = now
	w.listed = w.listed || err == nil
}

// after returns the relay's state after a sample. A busy relay may have no pull request open, but it makes progress.
func (r relay) after(info *jetstream.ConsumerInfo, seen bool, now time.Time, silentAfter time.Duration) relay {
	progress := info.Delivered.Consumer + info.AckFloor.Consumer
	switch {
	case info.NumWaiting > 0 || seen && progress != r.progress:
		r.state = client.OutboxRelayActive
		r.activeAt = now.UTC()
		r.quietSince = time.Time{}
	case r.quietSince.IsZero():
		r.quietSince = now
	case now.Sub(r.quietSince) >= silentAfter:
		r.state = client.OutboxRelaySilent
	}
	if last := info.Delivered.Last; last != nil && last.After(r.activeAt) {
		r.activeAt = last.UTC()
	}
	r.progress = progress
	return r
}
