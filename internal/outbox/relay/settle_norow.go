package relay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
)

// A handler's process may ack a failed event's message, and leave the retry to the row. It cannot know whether that row
// still exists: the database may have been restored, or a refilled event's row purged. The relay then copies the acked
// message for the owner, with [wire.HeaderNoRow]. The copy stays in the stream through all further retries.

const maxConcurrentCopies = 32

const idsWithoutRows = `
select u.id::text from unnest($1::uuid[]) u (id)
where (select true from {{schema}}.outbox o where o.id = u.id) is null`

// failuresWithoutRows returns, for each message, the failures and returns whose next run was left to a row that does not exist.
func (s *settler) failuresWithoutRows(ctx context.Context, got []outcomeMsg) ([][]*wire.Outcome, error) {
	failures := make([][]*wire.Outcome, len(got))
	var ids []string
	for i, a := range got {
		for j := range a.batch.Outcomes {
			o := &a.batch.Outcomes[j]
			if (o.Counted || o.IsReturned()) && checkOutcome(o) == nil {
				failures[i] = append(failures[i], o)
				ids = append(ids, o.EventID)
			}
		}
	}
	if len(ids) == 0 {
		return failures, nil
	}
	missing, err := store.QueryAll(ctx, s.db.ByIndex(), pgx.RowTo[string], s.cfg.Schema.SQL(idsWithoutRows), store.UUIDs(ids))
	if err != nil {
		return nil, fmt.Errorf("look for the rows of failed events: %w", err)
	}
	slices.Sort(missing)
	for i := range failures {
		failures[i] = slices.DeleteFunc(failures[i], func(o *wire.Outcome) bool {
			_, isMissing := slices.BinarySearch(missing, o.EventID)
			return !isMissing
		})
	}
	return failures, nil
}

// retryWithoutRows copies the messages of failures that have no row, and skips the returned ones. It is safe to repeat.
func (s *settler) retryWithoutRows(ctx context.Context, failures []*wire.Outcome) error {
	if len(failures) == 0 {
		return nil
	}
	stream, err := s.m.JetStream().Stream(ctx, s.m.Names.EventsStream())
	if err != nil {
		return fmt.Errorf("open the events stream: %w", err)
	}
	var copies errgroup.Group
	copies.SetLimit(maxConcurrentCopies)
	for _, o := range failures {
		copies.Go(func() error {
			if o.IsReturned() {
				return s.skipVanished(ctx, stream, o)
			}
			return s.copyMessage(ctx, stream, o)
		})
	}
	return copies.Wait()
}

// skipVanished closes the failure record of an event that was returned to a row that is gone. Nothing would give the event
// its turn, and its record would show the aggregate as blocked for ever.
func (s *settler) skipVanished(ctx context.Context, stream jetstream.Stream, o *wire.Outcome) error {
	acked, err := streamread.Head(ctx, stream, o.StreamSeq)
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the message of event %s: %w", o.EventID, err)
	}
	m, own := s.recovery.ownMessage(acked)
	owner := s.publisher.routes.subscription(m.consumer)
	if !own || owner == "" {
		return nil
	}
	records := engine.Of(s.m).Ledger
	rec, revision, err := records.Record(ctx, owner, o.EventID)
	if err != nil || rec == nil || rec.Closed() || rec.Exhausted || rec.Generation != o.Generation {
		return err
	}
	rec.Generation++ // so that a redelivery does not run the handler
	rec.Status = meshtype.RecordSkipped
	rec.NextRetryAt = time.Time{}
	rec.DecidedBy = ledger.ByRelay
	rec.Reason = "its outbox has lost the event"
	rec.UpdatedAt = s.m.Now()
	_, err = records.Store(ctx, rec, revision)
	return err
}

// copyMessage publishes the copy at once. The failure record delays its handler until the retry is due. The
// copy of a line's message holds that line.
func (s *settler) copyMessage(ctx context.Context, stream jetstream.Stream, o *wire.Outcome) error {
	var e mesh.Event
	acked, err := stream.GetMsg(ctx, o.StreamSeq)
	switch {
	case err == nil:
		for _, stored := range wire.EventsOf(acked.Header, acked.Data) {
			if stored.ID == o.EventID {
				e = stored
			}
		}
	case !errors.Is(err, jetstream.ErrMsgNotFound):
		return fmt.Errorf("read the message of event %s: %w", o.EventID, err)
	}
	if e.ID == "" { // a recreated stream may have another message there
		s.log.Error().Str("event_id", o.EventID).Msg("a failed event has neither a row nor a message, and cannot be retried")
		return nil
	}
	e.Failures = o.RetryCount
	e.LastAttempt = o.Attempt
	e.Republished = true
	subject := acked.Subject // also reaches an owner whose durable is being replaced
	if owner := s.publisher.routes.subscription(e.Consumer); owner != "" {
		subject = s.m.Names.ReplaySubject(owner, e.Consumer, e.Type)
	}
	msg := e.Message(subject, wire.RetryWithoutRowID(e.ID, o.StreamSeq))
	msg.Header.Set(wire.HeaderNoRow, "1")
	acks, errs := natsconn.Of(s.m.JetStream()).PublishAll(ctx, msg)
	if errs[0] == nil && acked.Header.Get(wire.HeaderAfter) == wire.AfterNothing {
		s.strays.add(strayOf(&e, acks[0].Sequence, true))
	}
	return errs[0]
}
