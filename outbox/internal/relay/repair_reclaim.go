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

	"jetmesh/internal/jsx/natsconn"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox/internal/store"
)

// The row guarantees delivery, not the stream. A row that was published and is unsettled is published again
//
//   - when its message is gone: another stream has taken the place of the one it was published to, its
//     sequence lies outside of what the stream holds, or another event stands there (the stream lost its end with a power cut),
//   - when its owner has answered for the message a claim timeout ago, and no outcome came,
//   - when its retry was due a claim timeout ago, and its message is gone or answered for.
//
// The first kind goes to everybody, the others to the owner alone.

// reclaimInterval is the time between looks at rows that have waited for long.
var reclaimInterval = time.Minute

const (
	maxReclaimRows     = 2_000 // rows that one look verifies against the stream
	reclaimChunk       = 256   // rows at the stream's end that must be intact before the rest is believed to be
	reclaimConcurrency = 16    // messages asked for at once; three times as many from a distant server
)

// errStreamChanged ends a session: its knowledge of the stream is void.
var errStreamChanged = errors.New("the events stream was recreated or lost its latest messages")

// A reclaimer finds rows whose message or outcome was lost.
type reclaimer struct {
	*session
	*frontier
	routes       *routes
	routeWatcher *routeWatcher
	lost         chan []unsettledRow // to the settler

	overdueFrom int64       // the seq at which the search for overdue rows continues
	lastStart   streamStart // at the latest look
}

// An unsettledRow is a row that was published and has no final outcome.
type unsettledRow struct {
	seq       int64
	id        string
	consumer  string
	streamSeq int64
	tracked   string // its next tracked_status; "": it need not be published again
}

func (u unsettledRow) intact() bool { return u.tracked == "" }

// unsettledRows are those that wait for an outcome or a retry, as far as they were marked. Its parameter is
// the first and the last seq of those that may not be tracked yet.
const unsettledRows = `
with u as (
	select seq, id, consumer, stream_seq, published_at, next_retry_at from {{schema}}.outbox
	where tracked_status = 'dispatching' and stream_seq is not null
	union all
	select seq, id, consumer, stream_seq, published_at, next_retry_at from {{schema}}.outbox
	where tracked_status = 'failed' and next_retry_at is not null and stream_seq is not null
	union all
	select seq, id, consumer, stream_seq, published_at, next_retry_at from {{schema}}.outbox
	where seq between ($1::bigint[])[1] and ($1::bigint[])[2] and tracked_status is null and status = 'dispatching' and stream_seq is not null
)
select seq, id::text, consumer, stream_seq from u `

func (r *reclaimer) queryUnsettled(ctx context.Context, where string, args ...any) ([]unsettledRow, error) {
	scan := func(row pgx.CollectableRow) (u unsettledRow, err error) {
		return u, row.Scan(&u.seq, &u.id, &u.consumer, &u.streamSeq)
	}
	list, err := store.QueryAll(ctx, r.db, scan, r.cfg.Schema.SQL(unsettledRows+where), append([]any{[]int64{r.low.Load(), r.highestMarked.Load()}}, args...)...)
	if err != nil {
		return nil, fmt.Errorf("look for lost messages: %w", err)
	}
	if len(list) > 0 { // what becomes of them depends on how far their owners are
		err = r.routeWatcher.ensureFresh(ctx)
	}
	return list, err
}

// reclaimAtStart finds messages that the stream lost between sessions, before anything is published to it.
func (r *reclaimer) reclaimAtStart(ctx context.Context, info *jetstream.StreamInfo, known *time.Time) error {
	var marked int64 // the only search through the whole backlog
	const lastMarked = `select coalesce(max(seq) filter (where status = 'dispatching'), 0) from {{schema}}.outbox where seq >= $1`
	if err := r.db.QueryRow(ctx, r.cfg.Schema.SQL(lastMarked), r.low.Load()).Scan(&marked); err != nil {
		return fmt.Errorf("look for published rows: %w", err)
	}
	r.highestMarked.Store(marked)

	created := info.Created.Truncate(time.Microsecond) // as Postgres keeps it
	renewed := known != nil && !natsconn.Continues(info, *known)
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
		r.log.Warn().Time("created", info.Created).Msg("the events stream was recreated: republishing unsettled events")
		rest, err := r.queryUnsettled(ctx, `where stream_seq between $2 and $3`, int64(info.State.FirstSeq), int64(info.State.LastSeq))
		if err != nil {
			return err
		}
		lost, err := r.verify(ctx, rest, func(u *unsettledRow, there presence) string {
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
	if err := r.flagLost(ctx, gone); err != nil {
		return err
	}
	batch := r.lease.fenced(3 * time.Second)
	batch.Queue(r.cfg.Schema.SQL(`update {{schema}}.meta set stream_created = $1 where stream_created is distinct from $1`), created)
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

// findTrimmed finds rows whose message lies before the stream's first sequence. For those below a sequence no outcome is on the way.
func (r *reclaimer) findTrimmed(ctx context.Context, info *jetstream.StreamInfo, below uint64) ([]unsettledRow, error) {
	list, err := r.queryUnsettled(ctx, `where stream_seq < $2`, int64(info.State.FirstSeq))
	if err != nil {
		return nil, err
	}
	for i := range list {
		u := &list[i]
		if u.tracked = r.statusIfGone(u, messageMissing); uint64(u.streamSeq) < below {
			u.tracked = store.TrackRepublish
		}
	}
	return slices.DeleteFunc(list, unsettledRow.intact), nil
}

// A streamStart is where the events stream began at some time, and the last outcome that was stored by then.
type streamStart struct{ first, outcome uint64 }

// outcomeWatermark is the sequence below which no more outcomes can arrive. The owner's ack floor cannot show this, because the
// server moves it over purged messages. But an outcome is stored before its message is acked. So once all outcomes stored by the
// previous look are applied, an unsettled row whose message was already gone at that look will never get one.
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
	r.lastStart = streamStart{info.State.FirstSeq, stream.CachedInfo().State.LastSeq}
	return below, nil
}

// findLostTail walks down from the highest sequence until a whole chunk is intact.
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

// findOverdue finds, among rows that have waited longer than the claim timeout, those whose message is gone or was
// answered for. It looks at some and remembers where it was.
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
	return r.verify(ctx, list, func(u *unsettledRow, there presence) string {
		if there == messagePresent && uint64(u.streamSeq) <= r.routes.agedAckFloor(u.consumer) {
			return store.TrackRedeliver
		}
		return r.statusIfGone(u, there)
	})
}

// statusIfGone is how a row is tracked whose message the stream does not hold. A message that its owner has acked may
// have been trimmed while its outcome is on the way: it counts as gone a claim timeout later.
func (r *reclaimer) statusIfGone(u *unsettledRow, there presence) string {
	seq := uint64(u.streamSeq)
	switch {
	case there == otherMessage, there == messageMissing && (seq > r.routes.ackFloor(u.consumer) || seq <= r.routes.agedAckFloor(u.consumer)):
		return store.TrackRepublish
	default:
		return ""
	}
}

// verify asks the stream for the rows' messages and returns the rows that are to be published again. It overwrites list.
func (r *reclaimer) verify(ctx context.Context, list []unsettledRow, judge func(*unsettledRow, presence) string) ([]unsettledRow, error) {
	stream, err := r.m.JetStream().Stream(ctx, r.m.Names.EventsStream())
	if err != nil {
		return nil, fmt.Errorf("open stream %s: %w", r.m.Names.EventsStream(), err)
	}
	asking, ctx := errgroup.WithContext(ctx)
	asking.SetLimit(reclaimConcurrency * min(r.toNATS.scale(), 3))
	for i := range list {
		asking.Go(func() error {
			u := &list[i]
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

// presence is what the stream holds at a row's sequence.
type presence int

const (
	messageMissing presence = iota
	otherMessage
	messagePresent
)

func checkPresence(ctx context.Context, stream jetstream.Stream, u *unsettledRow) (presence, error) {
	ctx, cancel := context.WithTimeout(ctx, ackTimeout)
	defer cancel()
	raw, err := stream.GetMsg(ctx, uint64(u.streamSeq))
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

// flagLost notes that rows are to be published again, unless something has happened to them since.
func (r *reclaimer) flagLost(ctx context.Context, list []unsettledRow) error {
	for chunk := range slices.Chunk(list, 1000) {
		seqs, streamSeqs, tracked := make([]int64, len(chunk)), make([]int64, len(chunk)), make([]string, len(chunk))
		for i, u := range chunk {
			seqs[i], streamSeqs[i], tracked[i] = u.seq, u.streamSeq, u.tracked
		}
		batch := r.lease.fenced(3 * time.Second)
		batch.Queue(r.cfg.Schema.SQL(`
			update {{schema}}.outbox o set tracked_status = u.tracked, updated_at = now()
			from unnest($1::bigint[], $2::bigint[], $3::text[]) as u (seq, stream_seq, tracked)
			where o.seq = u.seq and o.stream_seq = u.stream_seq and (o.status = 'dispatching' or o.status = 'failed' and o.next_retry_at is not null)
				and o.tracked_status is distinct from 'retry'
				and o.seq in (select l.seq from {{schema}}.outbox l where l.seq = any($1::bigint[]) for update skip locked)`), seqs, streamSeqs, tracked)
		if err := r.lease.commit(ctx, batch); err != nil {
			return fmt.Errorf("record lost messages: %w", err)
		}
	}
	if len(list) > 0 {
		r.log.Warn().Int("events", len(list)).Str("first", list[0].id).Msg("messages are lost; their events are published again")
		r.stats.republished.Add(int64(len(list)))
		r.routes.rereadOrdered()
		r.wake.signal()
	}
	return nil
}

// reclaimLoop looks for lost messages now and then, and leaves it to settleLoop to note them.
func (r *reclaimer) reclaimLoop(ctx context.Context) error {
	for range retry.Every(ctx, reclaimInterval) {
		lost, err := r.reclaim(ctx)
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
