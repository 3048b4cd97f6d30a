//go:build unix

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/drill/workload"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// lanes is the number of concurrent transactions of a writer, not counting the transactions of Hold faults.
const lanes = 4

// One in flowOneIn transactions starts a flow, and so does each one that stays open.
const flowOneIn = 15

type writer struct {
	name    string
	pool    *pgxpool.Pool
	journal *workload.Journal
	late    bool // also write events for workload.Late
	holds   sync.WaitGroup
}

// run writes events until ctx ends. Each input line, "<duration> commit" or "<duration> rollback", starts a transaction
// that stays open that long.
func (w *writer) run(ctx context.Context, rate float64, input io.Reader) error {
	go func() { // ends at the end of the input, or with the process
		for lines := bufio.NewScanner(input); lines.Scan(); {
			var text, end string
			if _, err := fmt.Sscan(lines.Text(), &text, &end); err != nil {
				continue
			}
			if d, err := time.ParseDuration(text); err == nil && ctx.Err() == nil {
				w.holds.Go(func() { w.hold(ctx, d, end == "commit") })
			}
		}
	}()
	var all sync.WaitGroup
	for range lanes {
		all.Go(func() { w.lane(ctx, rate/lanes) })
	}
	all.Wait()
	w.holds.Wait()
	return nil
}

// lane runs one transaction after another, each with one to three events and some extras. Sometimes it repeats an
// earlier action. The outbox deduplicates that action by its key, unless it was truncated in between.
func (w *writer) lane(ctx context.Context, rate float64) {
	key, late := newAggregate(), newAggregateFor(workload.Late)
	account := newAggregateFor(workload.Accounts)
	var singles []action // actions that are alone in their aggregate, and so can be repeated
	for ctx.Err() == nil {
		events := 1 + rand.IntN(3)
		begun := time.Now()
		actions := make([]action, events)
		for i := range actions {
			actions[i] = key.next()
		}
		cancel := ""
		switch pick := rand.IntN(20); {
		case pick == 0:
			actions = []action{newAggregate().next()}
			singles = append(singles, actions[0])
		case pick == 1 && len(singles) > 0:
			actions = []action{singles[rand.IntN(len(singles))]}
		case pick == 2:
			actions = scheduledActions()
			cancel = actions[rand.IntN(len(actions))].idempotencyKey
		}
		actions = append(actions, w.extras(late)...)
		actions = append(actions, postings(account)...)
		switch end := rand.IntN(100); {
		case end < 10:
			w.transact(ctx, actions, 0, false)
		case !w.transact(ctx, actions, 0, true):
			// The outcome is unknown, and these actions may still commit after later actions. So the writer continues
			// with new aggregates, and retries the same actions.
			key = newAggregate()
			late = newAggregateFor(workload.Late)
			account = newAggregateFor(workload.Accounts)
			for try := 0; try < 20 && ctx.Err() == nil && !w.transact(ctx, actions, 0, true); try++ {
				retry.Sleep(ctx, 200*time.Millisecond)
			}
		case cancel != "":
			w.cancel(ctx, cancel)
		}
		if key.n > 50 {
			key = newAggregate()
		}
		if late.n > 50 {
			late = newAggregateFor(workload.Late)
		}
		if account.n > 30 {
			account = newAggregateFor(workload.Accounts)
		}
		retry.Sleep(ctx, time.Duration(float64(events)/rate*float64(time.Second))-time.Since(begun))
	}
}

// extras returns random actions for the other consumers, to add to a transaction.
func (w *writer) extras(late *aggregateCounter) (actions []action) {
	for consumer, oneIn := range map[string]int{workload.Commands: 5, workload.Limited: 6, workload.Replayed: 12} {
		if rand.IntN(oneIn) == 0 {
			actions = append(actions, newAggregateFor(consumer).next())
		}
	}
	if w.late && rand.IntN(2) == 0 {
		actions = append(actions, late.next())
	}
	return actions
}

// hold keeps a transaction open for d. If ctx ends first, the transaction still commits or rolls back as requested.
func (w *writer) hold(ctx context.Context, d time.Duration, commit bool) {
	key, account := newAggregate(), newAggregateFor(workload.Accounts)
	actions := []action{key.next(), key.next(), newAggregateFor(workload.Commands).next(), account.next(), account.next()}
	w.transact(ctx, actions, d, commit)
}

// An aggregateCounter numbers the actions of one aggregate.
type aggregateCounter struct {
	aggregate, consumer string
	n                   int
}

func newAggregate() *aggregateCounter {
	return newAggregateFor([]string{workload.Plain, workload.Once, workload.Ordered}[rand.IntN(3)])
}

func newAggregateFor(consumer string) *aggregateCounter {
	return &aggregateCounter{aggregate: uuid.NewString(), consumer: consumer}
}

// An action is the business action behind one event or compensation command.
type action struct {
	aggregateCounter
	idempotencyKey string
	delay          time.Duration // delay of a scheduled event, from the start of its transaction
}

func (k *aggregateCounter) next() action {
	k.n++
	return action{aggregateCounter: *k, idempotencyKey: fmt.Sprintf("drill:%s:%d", k.aggregate, k.n)}
}

var errRollBack = errors.New("this transaction rolls back")

// transact runs the actions in one transaction, which it keeps open for hold. It returns false if the transaction
// failed or its outcome is unknown.
func (w *writer) transact(ctx context.Context, actions []action, hold time.Duration, commit bool) (known bool) {
	// A started transaction finishes, unless the server stays unreachable.
	work, cancel := context.WithTimeout(context.WithoutCancel(ctx), hold+20*time.Second)
	defer cancel()
	var ids, commands, published []string
	note := func(kind string, ids []string) {
		for _, id := range ids {
			w.journal.Append(kind, id, 0)
		}
	}
	asked := false
	err := outbox.New(w.pool).InTx(work, func(_ context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(work, `select pg_advisory_xact_lock_shared($1)`, workload.WritersLock); err != nil {
			return err
		}
		for _, a := range actions {
			if a.consumer == workload.Commands {
				id, err := w.enqueue(work, tx, a)
				if err != nil {
					return err
				}
				commands = append(commands, id)
				continue
			}
			write, list := w.write, &ids
			if a.consumer == workload.Accounts {
				write = w.publish
				list = &published
			}
			id, err := write(work, tx, a)
			if err != nil {
				return err
			}
			if id != "" {
				*list = append(*list, id)
			}
		}
		if hold > 0 || rand.IntN(flowOneIn) == 0 {
			if err := w.startFlow(work, tx); err != nil {
				return err
			}
		}
		if hold > 0 {
			retry.Sleep(ctx, hold)
		}
		note(workload.Ending, ids)
		note(workload.Committing, published)
		if !commit {
			return errRollBack
		}
		asked = true
		return nil
	})
	switch {
	case err == nil:
		note(workload.Committed, ids)
		note(workload.Enqueued, commands)
		note(workload.Published, published)
	case !asked:
		note(workload.RolledBack, ids)
	default:
		note(workload.Unknown, ids)
	}
	return err == nil || errors.Is(err, errRollBack)
}

// write adds one event and its drill_order row. If the action was committed before, it writes nothing and returns an
// empty id.
func (w *writer) write(ctx context.Context, tx pgx.Tx, a action) (id string, err error) {
	id = uuid.Must(uuid.NewV7()).String()
	due, err := a.due(ctx, tx)
	if err != nil {
		return "", err
	}
	written, err := outbox.New(nil).Write(ctx, tx, mesh.Event{
		ID: id, Consumer: a.consumer, Type: workload.EventType,
		AggregateType: "drill-order", AggregateID: a.aggregate, IdempotencyKey: a.idempotencyKey,
		MaxRetries: workload.FateOf(a.consumer, id).MaxRetries(),
		Payload:    fmt.Appendf(nil, `{"n":%d}`, a.n),
		NotBefore:  due.Time,
		Headers:    tenantHeader(a.idempotencyKey),
	})
	if err != nil || written[0].Existed {
		return "", err
	}
	_, err = tx.Exec(ctx, workload.InsertOrder, id, a.idempotencyKey, a.consumer, a.aggregate, a.n, w.name, due)
	return id, err
}

// enqueue adds one command and its row.
func (w *writer) enqueue(ctx context.Context, tx pgx.Tx, a action) (id string, err error) {
	e, err := command.Write(ctx, outbox.New(nil), tx, command.Command{
		Consumer: a.consumer, Type: workload.CommandType, AggregateType: "drill-order", AggregateID: a.aggregate,
		IdempotencyKey: a.idempotencyKey, MaxRetries: workload.MaxRetries, Payload: []byte("{}"),
	})
	if err != nil {
		return "", err
	}
	_, err = tx.Exec(ctx, workload.InsertCommand, e.Command.ID, w.name)
	return e.Command.ID, err
}
