//go:build unix

package main

import (
	"context"
	"database/sql"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/lab/drill/workload"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// joinPoll is how often a handler looks for new subscribers and their registrations.
const joinPoll = 100 * time.Millisecond

// postings returns up to four actions that publish, to add to a transaction. Most transactions get none.
func postings(account *aggregateCounter) (actions []action) {
	if rand.IntN(10) == 0 {
		for range 1 + rand.IntN(4) {
			actions = append(actions, account.next())
		}
	}
	return actions
}

// publish adds one published event and its drill_publication row. If the action was committed before, it publishes
// nothing and returns an empty id.
func (w *writer) publish(ctx context.Context, tx pgx.Tx, a action) (id string, err error) {
	topic := workload.Credited
	if a.n%3 == 2 {
		topic = workload.Debited
	}
	e := topic.New(a.aggregate, workload.Posting{N: a.n})
	e.IdempotencyKey = a.idempotencyKey
	e.Headers = tenantHeader(e.IdempotencyKey)
	published, err := outbox.New(nil).Publish(ctx, tx, e)
	if err != nil || published[0].Existed {
		return "", err
	}
	id = published[0].Row.ID
	w.journal.Append(workload.Publishing, id, 0)
	_, err = tx.Exec(ctx, workload.InsertPublication, id, topic.Type, a.aggregate, a.n)
	return id, err
}

// runSubscribers starts each subscriber once the drill has created a file with its name.
func (h *handler) runSubscribers(ctx context.Context, nc *nats.Conn) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		for started := map[string]bool{}; retry.Sleep(ctx, joinPoll) == nil; {
			paths, err := filepath.Glob(filepath.Join(h.subscribers, workload.SubscriberPrefix+"*"))
			if err != nil {
				return err
			}
			for _, path := range paths {
				if !started[path] {
					started[path] = true
					g.Go(func() error { return h.keepSubscriber(ctx, nc, workload.Subscriber(filepath.Base(path))) })
				}
			}
		}
		return nil
	})
	return g.Wait()
}

// keepSubscriber runs a subscriber. One that joins during a wipe waits for the streams, because its error would end the
// whole process, which is a fault that the plan does not have.
func (h *handler) keepSubscriber(ctx context.Context, nc *nats.Conn, s workload.Subscriber) error {
	for {
		err := h.runSubscriber(ctx, nc, s)
		if topology, ok := errors.AsType[*meshtype.TopologyError](err); !ok || !topology.Missing {
			return err
		}
		if retry.Sleep(ctx, time.Second) != nil {
			return nil
		}
	}
}

func (h *handler) runSubscriber(ctx context.Context, nc *nats.Conn, s workload.Subscriber) error {
	m, err := h.newMesh(nc)
	if err != nil {
		return err
	}
	from := mesh.FromOldest
	if s.Is(workload.Now) {
		from = mesh.FromNow
	}
	for _, topic := range []mesh.Topic[workload.Posting]{workload.Credited, workload.Debited} {
		if s.Takes(topic.Type) {
			sub := outbox.Handle(outbox.New(h.pool), topic.Subscriber(string(s), from), h.postOnce)
			if s.Is(workload.Now) {
				sub = outbox.Handle(h.orm(), topic.Subscriber(string(s), from), h.postInORM)
			} else if h.takesBatches() {
				sub = outbox.HandleBatch(outbox.New(h.pool), topic.Subscriber(string(s), from), h.postBatch)
			}
			m.Handle(h.withShortWaits(fairIfDrawn(string(s), sub))...)
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return engine.Of(m).Run(ctx) })
	g.Go(func() error {
		h.noteSubscribed(ctx, m, s)
		return nil
	})
	return g.Wait()
}

// noteSubscribed waits until NATS has the subscriber's registration, and notes that in the journal.
func (h *handler) noteSubscribed(ctx context.Context, m *mesh.Mesh, s workload.Subscriber) {
	for store := subscribers.Open(m.JetStream(), m.Names); retry.Sleep(ctx, joinPoll) == nil; {
		if list, err := store.Get(ctx, string(s)); err == nil && len(list[0].Active()) > 0 {
			h.journal.Append(workload.Subscribed, string(s), 0)
			return
		}
	}
}

func (h *handler) postOnce(ctx context.Context, tx pgx.Tx, d mesh.Delivery[workload.Posting]) error {
	return h.post(ctx, anydriver.Pgx{DB: tx}, d)
}

// orm returns a client that hides its connections, as one for GORM or ent does.
func (h *handler) orm() outbox.Client[*sql.Tx] {
	begin := func(ctx context.Context) (*sql.Tx, error) { return h.db.BeginTx(ctx, nil) }
	return outbox.NewORM(begin, func(tx *sql.Tx) outbox.SQLTx { return tx })
}

func (h *handler) postInORM(ctx context.Context, tx *sql.Tx, d mesh.Delivery[workload.Posting]) error {
	return h.post(ctx, anydriver.SQL{DB: tx}, d)
}

// post handles a published event by inserting a ledger entry in tx. A failed attempt must leave no entry.
func (h *handler) post(ctx context.Context, tx anydriver.Conn, d mesh.Delivery[workload.Posting]) error {
	if _, err := tx.Exec(ctx, workload.InsertLedgerEntry, d.Consumer, d.PublishedID(), d.Generation, h.name); err != nil {
		return err
	}
	if workload.Subscriber(d.Consumer).NeedsReplay(d.Data) && d.Generation == 0 {
		return mesh.Permanent(errors.New("the drill's event needs a replay"))
	}
	fate := workload.FateOf(d.Consumer, d.ID)
	if err := retry.Sleep(ctx, fate.Work); err != nil {
		return err
	}
	if err := fate.Result(d.Attempt); err != nil {
		return err
	}
	h.journal.Append(workload.Posted, workload.Subscriber(d.Consumer).EntryID(d.PublishedID()), d.Attempt)
	return nil
}
