package relay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/message/bounds"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// Delivery is guaranteed by the outbox row, not by the stream. A row that was published but is still unsettled is
// published again in two cases.
//
// If its message is gone, the event goes to all subscriptions again. A message is gone if the stream was recreated, if
// its sequence is outside the stream's range, or if another event has that sequence because the stream lost its tail in
// a power cut.
//
// If its message is still there, but the owner acked it a claim timeout ago and no outcome or due retry has followed,
// the event goes to the owner alone.

const (
	maxReclaimRows     = 2_000 // overdue rows checked against the stream per round
	reclaimChunk       = 256   // findLostTail stops after this many consecutive rows whose message exists
	reclaimConcurrency = 16    // concurrent message lookups; up to three times as many for a distant server
)

// errStreamChanged ends a session, because the session's stream sequences are no longer valid.
var errStreamChanged = errors.New("the events stream was recreated or lost its latest messages")

// A reclaimer finds rows whose message or outcome was lost.
type reclaimer struct {
	*session
	*readProgress
	routes       *routes
	routeWatcher *routeWatcher
	lost         chan []unsettledRow // rows with a lost message or outcome, which settleLoop flags for a republish

	overdueFrom int64           // the seq at which the search for overdue rows continues
	lastStart   streamPositions // the streams' positions at the previous check
}

// An unsettledRow is a row that was published and has no final outcome.
type unsettledRow struct {
	seq       int64
	id        string
	consumer  string
	streamSeq int64
	payload   int    // bytes
	tracked   string // the tracked_status to set; "" if the row needs no republish
}

func (u unsettledRow) intact() bool { return u.tracked == "" }

// unsettledRows selects the marked rows that wait for an outcome or a retry. $1 holds the first and last seq of the
// range in which such rows may be untracked.
const unsettledRows = `
with u as (
	select seq, id, consumer, stream_seq, published_at, next_retry_at, octet_length(payload) as payload from {{schema}}.outbox
	where tracked_status = 'dispatching' and stream_seq is not null
	union all
	select seq, id, consumer, stream_seq, published_at, next_retry_at, octet_length(payload) as payload from {{schema}}.outbox
	where tracked_status = 'failed' and next_retry_at is not null and stream_seq is not null
	union all
	select seq, id, consumer, stream_seq, published_at, next_retry_at, octet_length(payload) as payload from {{schema}}.outbox
	where seq between ($1::bigint[])[1] and ($1::bigint[])[2] and tracked_status is null and status = 'dispatching' and stream_seq is not null
)
select seq, id::text, consumer, stream_seq, payload from u `

func (r *reclaimer) queryUnsettled(ctx context.Context, where string, args ...any) ([]unsettledRow, error) {
	scan := func(row pgx.CollectableRow) (u unsettledRow, err error) {
		return u, row.Scan(&u.seq, &u.id, &u.consumer, &u.streamSeq, &u.payload)
	}
	list, err := store.QueryAll(ctx, r.db.ByIndex(), scan, r.cfg.Schema.SQL(unsettledRows+where), append([]any{[]int64{r.low.Load(), r.highestMarked.Load()}}, args...)...)
	if err != nil {
		return nil, fmt.Errorf("look for lost messages: %w", err)
	}
	if len(list) > 0 { // deciding whether these rows are lost needs the owners' current ack floors
		err = r.routeWatcher.ensureFresh(ctx)
	}
	return list, err
}

// reclaimAtStart finds messages that the stream lost between sessions, before anything is published to it.
func (r *reclaimer) reclaimAtStart(ctx context.Context, info *jetstream.StreamInfo, known *time.Time) error {
	var marked int64 // the next query is the only one that scans the whole backlog
	const lastMarked = `select coalesce(max(seq) filter (where status = 'dispatching'), 0) from {{schema}}.outbox where seq >= $1`
	if err := r.db.ByIndex().QueryRow(ctx, r.cfg.Schema.SQL(lastMarked), r.low.Load()).Scan(&marked); err != nil {
		return fmt.Errorf("look for sent rows: %w", err)
	}
	r.highestMarked.Store(marked)

	created := info.Created.Truncate(time.Microsecond) // Postgres stores microseconds
	renewed := known != nil && !natsconn.SameOrCopyOf(info, *known)
	gone, err := r.queryUnsettled(ctx, `where stream_seq > $2`, int64(info.State.LastSeq))
	if err != nil {
		return err
	}
	for i := range gone {
		gone[i].tracked = store.TrackRepublish
	}
	below := uint64(0)
	if renewed {
		below = info.State.FirstSeq
	}
	trimmed, err := r.findTrimmed(ctx, info, below)
	if err != nil {
		return err
	}
	gone = append(gone, trimmed...)
	if renewed {
		r.log.Warn().Time("created", info.Created).Msg("the events stream was recreated: sending unsettled events again")
		if err := r.scheduleCommandRestore(ctx, afterLoss); err != nil {
			return err
		}
		rest, err := r.queryUnsettled(ctx, `where stream_seq between $2 and $3`, int64(info.State.FirstSeq), int64(info.State.LastSeq))
		if err != nil {
			return err
		}
		lost, err := r.verify(ctx, rest, func(u *unsettledRow, there messagePresence) string {
			if there == messagePresent {
				return ""
			}
			return store.TrackRepublish
		})
		if err != nil {
			return err
		}
		gone = append(gone, lost...)
	} else {
		lost, err := r.findLostTail(ctx, info)
		if err != nil {
			return err
		}
		gone = append(gone, lost...)
	}
	if renewed || len(gone) > 0 {
		r.messagesLostAt = r.m.Now()
	}
	if err := r.flagLost(ctx, gone); err != nil {
		return err
	}
	batch := r.lease.fenced(3 * time.Second)
	batch.Queue(r.cfg.Schema.SQL(`update {{schema}}.meta set stream_created = $1, retention = $2::float8 * interval '1 s'
		where (stream_created, retention) is distinct from ($1, $2::float8 * interval '1 s')`), created, r.cfg.Retention.Seconds())
	if err := r.lease.commit(ctx, batch); err != nil {
		return fmt.Errorf("record the state of the events stream: %w", err)
	}
	return nil
}

func (r *Relay) streamInfo(ctx context.Context) (*jetstream.StreamInfo, error) {
	stream, err := r.m.JetStream().Stream(ctx, r.m.Names.EventsStream())
	if err != nil {
		return nil, fmt.Errorf("open stream %s: %w", r.m.Names.EventsStream(), err)
	}
	return stream.CachedInfo(), nil
}

// findTrimmed finds lost rows whose message lies before the stream's first sequence. A row whose stream sequence is
// less than below always counts as lost, because no outcome can arrive for it.
func (r *reclaimer) findTrimmed(ctx context.Context, info *jetstream.StreamInfo, below uint64) ([]unsettledRow, error) {
	list, err := r.queryUnsettled(ctx, `where stream_seq < $2`, int64(info.State.FirstSeq))
	if err != nil {
		return nil, err
	}
	for i := range list {
		u := &list[i]
		u.tracked = r.statusIfGone(u, messageMissing)
		if uint64(u.streamSeq) < below {
			u.tracked = store.TrackRepublish
		}
	}
	return slices.DeleteFunc(list, unsettledRow.intact), nil
}

// streamPositions holds the first sequence of the events stream and the last of the outcomes stream, at one moment.
type streamPositions struct{ first, outcome uint64 }

// outcomeWatermark returns the stream sequence below which no more outcomes can arrive. The owner's ack floor cannot
// show this, because the server moves it past purged messages. But an outcome is stored before its message is acked. So
// once all outcomes stored by the previous check are applied, an unsettled row whose message was already gone at that
// check will never get one.
func (r *reclaimer) outcomeWatermark(ctx context.Context, info *jetstream.StreamInfo) (below uint64, err error) {
	stream, err := r.m.JetStream().Stream(ctx, r.m.Names.OutcomesStream())
	if err != nil {
		return 0, fmt.Errorf("open stream %s: %w", r.m.Names.OutcomesStream(), err)
	}
	below = r.lastStart.first
	for _, source := range r.sourceIDs() {
		durable, err := stream.Consumer(ctx, r.m.Names.OutcomesDurable(source))
		if err != nil {
			return 0, fmt.Errorf("look up durable %s: %w", r.m.Names.OutcomesDurable(source), err)
		}
		if applied := durable.CachedInfo(); applied.AckFloor.Stream < r.lastStart.outcome && (applied.NumPending > 0 || applied.NumAckPending > 0) {
			below = 0
		}
	}
	r.lastStart = streamPositions{info.State.FirstSeq, stream.CachedInfo().State.LastSeq}
	return below, nil
}

// findLostTail finds messages lost from the end of the stream. It checks rows from the highest stream sequence down,
// until a whole chunk is intact.
func (r *reclaimer) findLostTail(ctx context.Context, info *jetstream.StreamInfo) (lost []unsettledRow, err error) {
	for below := int64(info.State.LastSeq) + 1; ; {
		list, err := r.queryUnsettled(ctx, `where stream_seq < $2 and stream_seq >= $3 order by stream_seq desc limit $4`, below, int64(info.State.FirstSeq), reclaimChunk)
		if err != nil || len(list) == 0 {
			return lost, err
		}
		below = list[len(list)-1].streamSeq
		found, err := r.verify(ctx, list, r.statusIfGone)
		if err != nil {
			return nil, err
		}
		lost = append(lost, found...)
		if len(found) == 0 {
			return lost, nil
		}
	}
}

// findOverdue checks rows that have waited longer than the claim timeout, and returns those whose message is gone or
// was acked. It checks up to maxReclaimRows, and the next call resumes there.
func (r *reclaimer) findOverdue(ctx context.Context) ([]unsettledRow, error) {
	list, err := r.queryUnsettled(ctx, `
		where seq > $2 and (next_retry_at is null and published_at < now() - $3 * interval '1 ms' or next_retry_at < now() - $3 * interval '1 ms')
		order by seq limit $4`, r.overdueFrom, r.cfg.ClaimTimeout.Milliseconds(), maxReclaimRows)
	if err != nil {
		return nil, err
	}
	r.overdueFrom = 0
	if len(list) == maxReclaimRows {
		r.overdueFrom = list[len(list)-1].seq
	}
	return r.verify(ctx, list, func(u *unsettledRow, there messagePresence) string {
		if there == messagePresent && uint64(u.streamSeq) <= r.routes.agedAckFloor(u.consumer) {
			return store.TrackRedeliver
		}
		return r.statusIfGone(u, there)
	})
}

// statusIfGone returns the tracked_status for a row whose message is gone, or "" if the message does not count as gone.
// An acked message may have been trimmed while its outcome is in transit, so it counts as gone only after a claim
// timeout.
func (r *reclaimer) statusIfGone(u *unsettledRow, there messagePresence) string {
	seq := uint64(u.streamSeq)
	switch {
	case there == otherMessage, there == messageMissing && (seq > r.routes.ackFloor(u.consumer) || seq <= r.routes.agedAckFloor(u.consumer)):
		return store.TrackRepublish
	default:
		return ""
	}
}

// verify looks up each row's message in the stream, and returns the rows that must be published again. judge returns
// the tracked_status to set for a row, or "" if the row needs no republish. verify overwrites list.
func (r *reclaimer) verify(ctx context.Context, list []unsettledRow, judge func(*unsettledRow, messagePresence) string) ([]unsettledRow, error) {
	stream, err := r.m.JetStream().Stream(ctx, r.m.Names.EventsStream())
	if err != nil {
		return nil, fmt.Errorf("open stream %s: %w", r.m.Names.EventsStream(), err)
	}
	readable := r.maxReadable(ctx)
	asking, ctx := errgroup.WithContext(ctx)
	asking.SetLimit(reclaimConcurrency * min(r.toNATS.scale(), 3))
	for i := range list {
		asking.Go(func() error {
			u := &list[i]
			if u.payload > readable-bounds.WireReserve {
				// Reading this message would close a leaf node's link, so treat it as missing. The reader parks the
				// event instead of republishing it.
				u.tracked = judge(u, messageMissing)
				return nil
			}
			there, err := checkPresence(ctx, stream, u)
			if err == nil {
				u.tracked = judge(u, there)
			}
			return err
		})
	}
	if err := asking.Wait(); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(list, unsettledRow.intact), nil
}

// A messagePresence says whether the stream holds a row's message, another message or none at the row's stream
// sequence.
type messagePresence int

const (
	messageMissing messagePresence = iota
	otherMessage
	messagePresent
)

func checkPresence(ctx context.Context, stream jetstream.Stream, u *unsettledRow) (messagePresence, error) {
	ctx, cancel := context.WithTimeout(ctx, ackTimeout)
	defer cancel()
	raw, err := streamread.Head(ctx, stream, uint64(u.streamSeq))
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return messageMissing, nil
	}
	if err != nil {
		return messageMissing, fmt.Errorf("read message %d of the events stream: %w", u.streamSeq, err)
	}
	event, err := mesh.ParseMessage(raw.Header, raw.Data)
	if err != nil || event.ID != u.id {
		return otherMessage, nil
	}
	return messagePresent, nil
}

// flagLostRows looks each row up in a lateral subquery. With a plain join, a planner that expects no unsettled row
// would compare every unsettled row with the whole list.
const flagLostRows = `
update {{schema}}.outbox o set tracked_status = u.tracked, updated_at = now()
from unnest($1::bigint[], $2::bigint[], $3::text[]) as u (seq, stream_seq, tracked), lateral (
	select l.seq from {{schema}}.outbox l
	where l.seq = u.seq and l.stream_seq = u.stream_seq and (l.status = 'dispatching' or l.status = 'failed' and l.next_retry_at is not null)
		and l.tracked_status is distinct from 'retry'
	for update skip locked) lost
where o.seq = lost.seq`

// flagLost sets the rows' tracked_status to republish or redeliver, so that the reader publishes them again. It skips
// rows that have changed or are locked.
func (r *reclaimer) flagLost(ctx context.Context, list []unsettledRow) error {
	for chunk := range slices.Chunk(list, 1000) {
		seqs, streamSeqs, tracked := make([]int64, len(chunk)), make([]int64, len(chunk)), make([]string, len(chunk))
		for i, u := range chunk {
			seqs[i] = u.seq
			streamSeqs[i] = u.streamSeq
			tracked[i] = u.tracked
		}
		batch := r.lease.fenced(3 * time.Second)
		batch.Queue(forceIndexScans)
		batch.Queue(r.cfg.Schema.SQL(flagLostRows), seqs, streamSeqs, tracked)
		if err := r.lease.commit(ctx, batch); err != nil {
			return fmt.Errorf("record lost messages: %w", err)
		}
	}
	if len(list) > 0 {
		r.log.Warn().Int("events", len(list)).Str("first", list[0].id).Msg("messages are lost; their events are sent again")
		r.stats.republished.Add(int64(len(list)))
		r.wake.signal()
	}
	return nil
}

// reclaimLoop checks for lost messages every ReclaimInterval, and sends their rows to settleLoop to be flagged.
func (r *reclaimer) reclaimLoop(ctx context.Context) error {
	for range retry.Every(ctx, r.tuning.ReclaimInterval) {
		lost, err := r.reclaim(ctx)
		r.health.tasks.Note("reclaim", err)
		if err != nil {
			if ctx.Err() == nil {
				r.logFault(zerolog.WarnLevel, err).Msg("cannot check for lost messages")
			}
			continue
		}
		if len(lost) > 0 {
			select {
			case <-ctx.Done():
			case r.lost <- lost:
			}
		}
	}
	return nil
}

func (r *reclaimer) reclaim(ctx context.Context) ([]unsettledRow, error) {
	info, err := r.streamInfo(ctx)
	if err != nil {
		return nil, err
	}
	below, err := r.outcomeWatermark(ctx, info)
	if err != nil {
		return nil, err
	}
	gone, err := r.findTrimmed(ctx, info, below)
	if err != nil {
		return nil, err
	}
	overdue, err := r.findOverdue(ctx)
	return append(gone, overdue...), err
}
