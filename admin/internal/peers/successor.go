package peers

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/admin/client"
	"jetmesh/internal/engine/registry"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/identity"
	"jetmesh/internal/operator"
)

// An outbox that was created in the place of a dropped one takes over its name, and ends its alerts. Nothing proves
// that no backup exists. So the dropped outbox keeps what a restore needs: its outcomes, its checkpoint and its report.

// HasSuccessor reports whether a source id is no longer listed, because another outbox has taken over.
func (p *Peers) HasSuccessor(source string) bool {
	p.relays.mu.Lock()
	defer p.relays.mu.Unlock()
	return p.relays.dropped[source]
}

// ownPlace returns the place that the relay of this server's outbox has recorded, or "".
func (p *Peers) ownPlace(durables []*jetstream.ConsumerInfo) string {
	own := p.cfg.Outbox.Last.Load()
	for _, info := range durables {
		if own != nil && info.Config.Durable == p.cfg.Mesh.Names.OutcomesDurable(own.Source) {
			return operator.RecordedOutbox(info.Config.Metadata).Place
		}
	}
	return ""
}

// takeOver unlists an outbox if this server's outbox is its proven successor, and reports whether it did.
func (p *Peers) takeOver(ctx context.Context, source string, recorded identity.Recorded) bool {
	own := p.cfg.Outbox.Last.Load()
	if own.Accepts(source) || !isClosed(p.listening) {
		return false
	}
	proven, err := p.cfg.Outbox.Succeeds(ctx, source, recorded)
	if err == nil {
		if !proven || p.mayHaveAdmin(ctx, source) {
			return false
		}
		err = p.unlist(ctx, source, recorded, own.Current())
	}
	if err != nil {
		p.log.Debug().Err(err).Str("source", source).Msg("cannot take over from a dropped outbox")
		return false
	}
	p.log.Info().Str("source", source).Msg("this outbox has taken over from one that was dropped")
	return true
}

// mayHaveAdmin reports whether a server may still answer for an outbox. It would announce the outbox again.
func (p *Peers) mayHaveAdmin(ctx context.Context, source string) bool {
	if !p.denied.Load() {
		p.ping(ctx, source)
	}
	state := p.directory.adminState(source)
	return state != client.OutboxAdminStopped && state != client.OutboxAdminNone
}

// unlist marks the durable last, so that the next sample repeats the other steps after a failure.
func (p *Peers) unlist(ctx context.Context, source string, recorded identity.Recorded, successor string) error {
	js, names := p.cfg.Mesh.JetStream(), p.cfg.Mesh.Names
	reports := subscribers.Open(js, names)
	report, err := reports.Report(ctx, source)
	if report.Source != "" {
		err = errors.Join(err, reports.MarkRetired(ctx, report), reports.UnlistReport(ctx, source))
	}
	err = errors.Join(err, p.cfg.EndAlerts(ctx, source), p.remove(ctx, entryKey+source), p.remove(ctx, registrationKey+source))
	if err != nil {
		return err
	}
	durable, err := js.Consumer(ctx, names.OutcomesStream(), names.OutcomesDurable(source))
	if err != nil {
		return err
	}
	cfg := durable.CachedInfo().Config
	if operator.RecordedOutbox(cfg.Metadata) != recorded {
		return errors.New("a relay has started on a copy of that outbox")
	}
	cfg.Metadata[registry.SuccessorKey] = successor
	_, err = js.UpdateConsumer(ctx, names.OutcomesStream(), cfg)
	return err
}
