package relay

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/action"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// verifyLoop checks each publish that the stream reported as a duplicate against the stored message. JetStream
// deduplicates by message id alone, across the whole stream and all outboxes.
func (p *publisher) verifyLoop() {
	for it := range p.verify {
		ctx, cancel := context.WithTimeout(p.ctx, ackTimeout)
		err := p.verifyOne(ctx, it)
		cancel()
		p.mu.Lock()
		p.verifying--
		if err != nil {
			p.s.logFault(zerolog.DebugLevel, err).Str("event_id", it.event.ID).Msg("duplicate could not be verified, sent again")
			it.tries++
			p.scheduleRepeat(it, time.Second)
		}
		p.room.Broadcast()
		p.mu.Unlock()
	}
}

func (p *publisher) verifyOne(ctx context.Context, it *item) error {
	again := func(msgID string) error {
		p.mu.Lock()
		defer p.mu.Unlock()
		it.msgID = msgID
		p.scheduleRepeat(it, 0)
		return nil
	}
	// A fallback message id, unique to this row. It is deterministic, so a repeat after a crash is deduplicated.
	own := wire.ResentID(it.event.ID, it.streamSeq)
	raw, err := streamread.Head(ctx, p.stream, it.streamSeq)
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		// The dedupe window still has the id, but the message is gone.
		p.s.stats.duplicateGone.Add(1)
		return again(own)
	}
	if err != nil {
		return err
	}
	p.dbSlots <- struct{}{} // leave pool connections free for lease renewal
	defer func() { <-p.dbSlots }()
	other, parseErr := mesh.ParseMessage(raw.Header, raw.Data)
	// Ids are unique only within an outbox: a handler may forward an event under its id. A writer may reuse the id of a row that is gone.
	sameEvent := parseErr == nil && other.ID == it.event.ID &&
		(action.SameTarget(&other, &it.event) || p.s.owns(other.Source) && action.SameAggregate(&other, &it.event))
	switch {
	case parseErr == nil && it.event.Consumer == store.CommandsConsumer && !p.s.owns(other.Source):
		// A command's id comes from its key, so other outboxes may use it too. Only the bridge can compare the commands.
		p.s.stats.duplicateOther.Add(1)
		return again(own)
	case sameEvent && other.Generation < it.event.Generation:
		// The event was published before the operator's decision, but its row does not record that publish.
		p.s.stats.duplicateOwn.Add(1)
		it.publishedBefore = true
		return again(p.replayID(it))
	case sameEvent && raw.Header.Get(wire.HeaderUnowned) != "" && p.ownerOf(it) != "":
		// An old release sent the event without an owner, and did not mark its row. The owner skips that message.
		it.tracked = store.TrackRedeliver
		p.s.stats.duplicateOwn.Add(1)
		return again(own)
	case sameEvent && p.routes.isFenced(it.event.Consumer, it.streamSeq, raw.Time):
		// An earlier relay did not mark the row, so the repair has not reopened it. The owner skips that message.
		it.tracked = store.TrackRedeliver
		p.s.stats.duplicateOwn.Add(1)
		return again(own)
	case sameEvent && it.streamSeq <= it.lostSeq && other.LastAttempt < it.event.LastAttempt:
		// A replacement comes after the message that it replaces. So this one has replaced a message of a former stream,
		// which had the same sequence.
		p.s.stats.duplicateOwn.Add(1)
		return again(wire.ResentAfterAttemptID(it.event.ID, it.streamSeq, it.event.LastAttempt))
	case sameEvent && it.returned && it.streamSeq == it.lostSeq:
		// Likewise: in a recreated stream, the returned message itself may have this id.
		p.s.stats.duplicateOwn.Add(1)
		return again(wire.ResentID(it.msgID, it.streamSeq))
	case sameEvent:
		p.s.stats.duplicateOwn.Add(1)
		again, err := p.recovery.recheckDuplicate(ctx, it, raw.Time)
		if err != nil {
			return err
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if again {
			p.drop(it)
		} else {
			p.stored(it) // the stored message is this relay's own publish, whose ack was lost
		}
		return nil
	case parseErr == nil && sameAction(&other, &it.event) && p.s.owns(other.Source):
		// Keys are unique within an outbox, so the earlier event's row is gone and this event reuses its key.
		p.s.stats.duplicateFormer.Add(1)
		return again(own)
	case parseErr == nil && sameAction(&other, &it.event):
		// Another outbox has already published the same action.
		if err := p.skipDuplicate(ctx, it, other.ID); err != nil {
			return err
		}
		p.s.stats.duplicateForeign.Add(1)
		p.mu.Lock()
		p.drop(it)
		p.mu.Unlock()
		return nil
	default:
		// A different action uses the same key: add consumer and type to the message id.
		p.s.stats.duplicateOther.Add(1)
		msgID := wire.SharedKeyID(&it.event)
		if it.msgID == msgID {
			msgID = own
		}
		return again(msgID)
	}
}

// sameAction reports whether two events have the same idempotency key, consumer, type and aggregate, and do not name
// different tenants.
func sameAction(a, b *mesh.Event) bool {
	return a.IdempotencyKey != "" && a.IdempotencyKey == b.IdempotencyKey && action.SameTarget(a, b)
}

// skipDuplicate settles a row whose action another outbox has published.
func (p *publisher) skipDuplicate(ctx context.Context, it *item, of string) error {
	batch := p.s.lease.fenced(3 * time.Second)
	batch.Queue(p.s.cfg.Schema.SQL(`
		update {{schema}}.outbox set status = 'skipped', tracked_status = 'skipped', duplicate_of = $2, next_retry_at = null, updated_at = now(), settled_at = now()
		where id = $1 and generation = $3 and (status = 'pending' or tracked_status = 'retry')`), it.event.ID, of, it.event.Generation)
	if err := p.s.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("skip duplicate %s: %w", it.event.ID, err)
	}
	return nil
}
