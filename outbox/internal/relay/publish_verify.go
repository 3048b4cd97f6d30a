package relay

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/sibling"
	"jetmesh/mesh"
	"jetmesh/outbox/internal/store"
)

// verifyLoop looks at the message that a publish was a duplicate of. JetStream deduplicates by
// message id alone, over the whole stream and all outboxes.
func (p *publisher) verifyLoop() {
	for it := range p.verify {
		ctx, cancel := context.WithTimeout(p.ctx, ackTimeout)
		err := p.verifyOne(ctx, it)
		cancel()
		p.mu.Lock()
		p.verifying--
		if err != nil {
			p.s.logFault(zerolog.DebugLevel, err).Str("event_id", it.event.ID).Msg("duplicate could not be verified, published again")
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
	// The row's own id in place of that message. It is the same after a crash, so that the event is not stored twice.
	own := fmt.Sprintf("%s~%d", it.event.ID, it.streamSeq)
	raw, err := p.stream.GetMsg(ctx, it.streamSeq)
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		// The id is remembered, the message is gone.
		p.s.stats.duplicateGone.Add(1)
		return again(own)
	}
	if err != nil {
		return err
	}
	p.dbSlots <- struct{}{} // so that the renewal of the lease finds a connection
	defer func() { <-p.dbSlots }()
	other, parseErr := mesh.ParseMessage(raw.Header, raw.Data)
	switch {
	case parseErr == nil && other.ID == it.event.ID && other.Generation < it.event.Generation:
		// The event was published before the operator's decision, but not marked.
		p.s.stats.duplicateOwn.Add(1)
		if it.unowned {
			return again(own)
		}
		it.publishedBefore = true
		return again(p.replayID(it))
	case parseErr == nil && other.ID == it.event.ID && raw.Header.Get(sibling.HeaderUnowned) != "" && !it.unowned && p.ownerOf(it) != "":
		// An earlier relay published the event for taps and did not mark its row. The owner skips that message.
		it.tracked = store.TrackRedeliver
		p.s.stats.duplicateOwn.Add(1)
		return again(own)
	case parseErr == nil && other.ID == it.event.ID:
		p.s.stats.duplicateOwn.Add(1)
		again, err := p.recovery.recheckDuplicate(ctx, it)
		if err != nil {
			return err
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if again {
			p.drop(it)
		} else {
			p.stored(it) // our own publish, whose ack was lost
		}
		return nil
	case parseErr == nil && sameAction(&other, &it.event) && p.s.owns(other.Source):
		// A key is unique in an outbox: the row of that event is gone, and this one has taken its place.
		p.s.stats.duplicateFormer.Add(1)
		return again(own)
	case parseErr == nil && sameAction(&other, &it.event):
		// Written to another outbox as well.
		if err := p.skipDuplicate(ctx, it, other.ID); err != nil {
			return err
		}
		p.s.stats.duplicateForeign.Add(1)
		p.mu.Lock()
		p.drop(it)
		p.mu.Unlock()
		return nil
	default:
		// Another action under the same key: the key is ours only together with the names.
		p.s.stats.duplicateOther.Add(1)
		msgID := fmt.Sprintf("%s|%s|%s", it.event.MsgID(), it.event.Consumer, it.event.Type)
		if it.msgID == msgID {
			msgID = own
		}
		return again(msgID)
	}
}

// sameAction reports whether two events are one action: their key counts only together with the names.
func sameAction(a, b *mesh.Event) bool {
	return a.IdempotencyKey != "" && a.IdempotencyKey == b.IdempotencyKey && a.Consumer == b.Consumer && a.Type == b.Type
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
