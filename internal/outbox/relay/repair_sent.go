package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
)

const (
	sentBatch   = 50              // messages compared per statement
	sentTimeout = 3 * time.Second // bounds each of the two searches, because the relay publishes nothing until they end
)

// sentMessages is the result of comparing the outbox's latest messages with their rows.
type sentMessages struct {
	recorded   bool          // the database has every commit that led to a message, and has recorded the latest message
	until      time.Time     // if recorded, the outbox has sent nothing later
	missing    []string      // ids of sent events whose row is missing
	vanished   []sentMessage // the messages that begin with such an event
	lastLost   time.Time     // when the latest of them was sent
	unsearched []string      // consumers whose unacked messages may belong to further missing rows
}

// A sentMessage is a message of this outbox in the events stream.
type sentMessage struct {
	id        string
	consumer  string
	streamSeq int64
	at        time.Time
	carried   []string // the ids of its run's other events
}

// ownMessage reports whether a message belongs to this outbox.
func (r *recovery) ownMessage(raw *jetstream.RawStreamMsg) (sentMessage, bool) {
	e, err := mesh.ParseMessage(raw.Header, raw.Data)
	if err != nil || !r.owns(e.Source) || store.CheckUUID("id", e.ID) != nil {
		return sentMessage{}, false
	}
	// The head of a message that is too large may lack its time.
	m := sentMessage{id: e.ID, consumer: e.Consumer, streamSeq: int64(raw.Sequence), at: cmp.Or(raw.Time, r.m.Now())}
	for _, other := range wire.EventsOf(raw.Header, raw.Data) {
		if other.ID != e.ID && store.CheckUUID("id", other.ID) == nil {
			m.carried = append(m.carried, other.ID)
		}
	}
	return m, true
}

// findSent reads the events stream backwards. It stops at a message from before safeUntil, or at one whose row records
// it: that commit came after the commits behind all earlier messages.
func (r *recovery) findSent(ctx context.Context, earlier dbCheckpoint, safeUntil time.Time, owners []meshtype.Durable) (sentMessages, error) {
	stream, err := engine.Of(r.m).Bus.Events(ctx)
	if err != nil {
		return sentMessages{}, err
	}
	info := stream.CachedInfo()
	sent := sentMessages{recorded: natsconn.SameOrCopyOf(info, earlier.Stream), until: safeUntil}
	if info.State.LastSeq == 0 || !info.State.LastTime.IsZero() && info.State.LastTime.Before(safeUntil) {
		return sent, nil
	}
	tail := streamTail{stream: stream, next: info.State.LastSeq, first: max(info.State.FirstSeq, 1), since: safeUntil, deadline: time.Now().Add(sentTimeout)}
	for !tail.ended() {
		found, err := r.compareRows(ctx, tail.read(ctx, r.ownMessage), &sent)
		if err != nil {
			return sent, err
		}
		if found {
			sent.recorded = sent.recorded && !tail.gaps
			return sent, nil
		}
	}
	sent.recorded = sent.recorded && !tail.gaps && tail.next == 0
	if tail.next >= tail.first {
		err = r.searchUnacked(ctx, stream, owners, tail.next, &sent)
	}
	return sent, cmp.Or(err, ctx.Err())
}

// searchUnacked goes on where other outboxes have sent too much for findSent. It compares only the owners' unacked
// messages up to the stream sequence upTo, because no others can report a success for a debounced event.
func (r *recovery) searchUnacked(ctx context.Context, stream jetstream.Stream, owners []meshtype.Durable, upTo uint64, sent *sentMessages) error {
	reading, cancel := context.WithTimeout(ctx, sentTimeout)
	defer cancel()
	byLag := func(a, b meshtype.Durable) int { return cmp.Compare(a.Lag(), b.Lag()) } // a long backlog must not use up the others' time
	for _, d := range slices.SortedFunc(slices.Values(owners), byLag) {
		if d.Lag() == 0 || d.AckFloor >= upTo {
			continue
		}
		messages, complete := r.readUnacked(reading, stream, d, upTo)
		if !complete {
			sent.unsearched = append(sent.unsearched, d.Consumers...)
			continue
		}
		if _, err := r.compareRows(ctx, messages, sent); err != nil {
			return err
		}
	}
	return nil
}

// readUnacked returns this outbox's messages to an owner between its ack floor and upTo, the latest first.
func (r *recovery) readUnacked(ctx context.Context, stream jetstream.Stream, owner meshtype.Durable, upTo uint64) (messages []sentMessage, complete bool) {
	for _, filter := range owner.Filters {
		for from := owner.AckFloor + 1; from <= upTo; {
			raw, err := streamread.First(ctx, stream, filter, from)
			if err != nil || raw != nil && raw.Sequence < from {
				return nil, false
			}
			if raw == nil || raw.Sequence > upTo {
				break
			}
			m, own := r.ownMessage(raw)
			if own {
				messages = append(messages, m)
			}
			from = raw.Sequence + 1
		}
	}
	slices.SortFunc(messages, func(a, b sentMessage) int { return cmp.Compare(b.streamSeq, a.streamSeq) })
	return messages, true
}

// A streamTail reads a stream from its end.
type streamTail struct {
	stream   jetstream.Stream
	next     uint64 // 0 once no further message matters
	first    uint64
	since    time.Time // earlier messages do not matter
	deadline time.Time
	gaps     bool // a message had been deleted
	failed   bool
}

func (t *streamTail) ended() bool {
	return t.failed || t.next < t.first || time.Now().After(t.deadline)
}

// read returns the wanted messages among the next sentBatch, the latest first.
func (t *streamTail) read(ctx context.Context, wanted func(*jetstream.RawStreamMsg) (sentMessage, bool)) (messages []sentMessage) {
	for n := 0; n < sentBatch && !t.ended(); n++ {
		raw, err := streamread.Head(ctx, t.stream, t.next)
		switch {
		case errors.Is(err, jetstream.ErrMsgNotFound):
			t.gaps = true
		case err != nil:
			t.failed = true // the rest stays in doubt
			return messages
		case !raw.Time.IsZero() && raw.Time.Before(t.since):
			t.next = 0
			return messages
		default:
			m, ok := wanted(raw)
			if ok {
				m.streamSeq = int64(t.next)
				messages = append(messages, m)
			}
		}
		t.next--
	}
	return messages
}

// noRow is what selectSentRows returns in place of the stream sequence of a missing row.
const noRow = -1

const selectSentRows = `
select coalesce(o.stream_seq, -1) from unnest($1::uuid[]) with ordinality u (id, n)
left join lateral (select coalesce(stream_seq, 0) as stream_seq from {{schema}}.outbox where id = u.id limit 1) o on true order by u.n`

// compareRows notes in sent the messages that their rows do not record, and reports whether it met one that is recorded.
func (r *recovery) compareRows(ctx context.Context, messages []sentMessage, sent *sentMessages) (found bool, err error) {
	if len(messages) == 0 {
		return false, nil
	}
	var ids []string
	for _, m := range messages {
		ids = append(append(ids, m.id), m.carried...)
	}
	var streamSeqs []int64
	batch := readcommitted.NewBatch()
	batch.Queue(forceIndexScans)
	batch.Queue(r.cfg.Schema.SQL(selectSentRows), store.UUIDs(ids)).Query(func(result pgx.Rows) (err error) {
		streamSeqs, err = pgx.CollectRows(result, pgx.RowTo[int64])
		return err
	})
	if err := r.db.Send(ctx, batch); err != nil {
		return false, fmt.Errorf("look up the rows of the latest messages: %w", err)
	}
	for _, m := range messages {
		if streamSeqs[0] == m.streamSeq {
			sent.until = m.at
			return true, nil
		}
		sent.recorded = false
		if streamSeqs[0] == noRow {
			sent.vanished = append(sent.vanished, m)
		}
		n := 1 + len(m.carried)
		for i, id := range ids[:n] {
			if streamSeqs[i] == noRow { // a row that is merely behind proves no loss: a refill changes no row
				sent.missing = append(sent.missing, id)
				sent.lastLost = latest(sent.lastLost, m.at)
			}
		}
		ids, streamSeqs = ids[n:], streamSeqs[n:]
	}
	return false, nil
}
