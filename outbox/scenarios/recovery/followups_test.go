//go:build full

package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	repair "jetmesh/internal/operator/recovery"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The number of an invoice says what happens to it before the restore.
const (
	handledInvoice = iota + 1
	retriedInvoice
	replayedInvoice
	skippedInvoice
	exhaustedInvoice
)

// startInvoicing runs a handler that publishes an invoice for each order, and a ledger in the same database.
func (s *twoServices) startInvoicing(mended *atomic.Bool) (stop func()) {
	issued := mesh.Topic[int]{Type: "invoice.issued", AggregateType: "invoice"}
	box := outbox.New(s.billing.Pool)
	issue := outbox.Handle(box, charged, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[int]) error {
		e := issued.New(fmt.Sprint(d.Data), d.Data)
		e.IdempotencyKey = fmt.Sprint("invoice:", d.Data)
		_, err := box.Publish(ctx, tx, e)
		return err
	})
	ledger := outbox.Handle(box, issued.Subscriber("ledger", mesh.FromOldest), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[int]) error {
		switch {
		case mended.Load(), d.Data == handledInvoice, d.Attempt > 1:
			return enter(ctx, tx, d)
		case d.Data == retriedInvoice:
			return mesh.RetryAfter(time.Second, errors.New("try again"))
		}
		return mesh.Permanent(errors.New("refused"))
	})
	_, stopRelay := s.billing.Relay(outbox.RelayConfig{})
	stopHandlers := s.start(issue, ledger)
	return func() {
		stopHandlers()
		stopRelay()
	}
}

// leaveRecords gives each invoice its fate. NATS keeps the failure records, but forgets the messages' ids.
func (s *twoServices) leaveRecords() {
	ctx := s.t.Context()
	stream, err := s.billing.NewMesh().Events(ctx)
	requireNoError(s.t, err)
	cfg := stream.CachedInfo().Config
	cfg.Duplicates = time.Second
	_, err = s.billing.NewMesh().JetStream().UpdateStream(ctx, cfg)
	requireNoError(s.t, err)

	var mended atomic.Bool
	defer s.startInvoicing(&mended)()
	s.handle(exhaustedInvoice)
	s.billing.AwaitCount(outbox.StatusDispatched, 2)
	s.billing.AwaitCount(outbox.StatusFailed, 3)
	mended.Store(true)
	idOf := func(invoice int) string {
		return scan[string](s.t, s.billing, fmt.Sprintf(`select id::text from mesh.outbox where aggregate_id = '%d'`, invoice))
	}
	_, err = s.operator().Replay(ctx, idOf(replayedInvoice), operator.Action{})
	requireNoError(s.t, err)
	_, err = s.operator().Skip(ctx, idOf(skippedInvoice), operator.Action{})
	requireNoError(s.t, err)
	s.billing.AwaitCount(outbox.StatusDispatched, 3)
	time.Sleep(3 * time.Second)
}

// A failure record belongs to an event's id. So this holds only because a follow-up gets a new id each time.
func TestLostFollowUpRunsAgainWhateverNATSHasRecorded(t *testing.T) {
	withTwoServices(t, func(s *twoServices) {
		s.shop.Relay(outbox.RelayConfig{})
		var mended atomic.Bool
		mended.Store(true)
		s.startInvoicing(&mended)()
		s.backUp()
		exec(s.t, s.billing, `create table backup_meta as table mesh.meta`)
		s.leaveRecords()
		s.restore()
		exec(s.t, s.billing, `truncate mesh.meta, mesh.outbox, mesh.outbox_attempt, mesh.failure, mesh.topic_event, mesh.topic;
			insert into mesh.meta table backup_meta; update mesh.topic_subscriber set place = 0`)

		s.recover(repair.Options{})
		s.startInvoicing(&mended)
		meshtest.Await(s.t, "a complete repair", func() bool { return s.report().Complete() })
		s.billing.AwaitCount(outbox.StatusDispatched, s.written)
		s.expectEntries(false)
		if v := s.vanished(time.Time{}); v.Count > 0 || len(slices.Concat(v.GetTwice, v.MayGetTwice)) > 0 {
			s.t.Errorf("got %+v, want no vanished event and no repeat", v)
		}
	})
}
