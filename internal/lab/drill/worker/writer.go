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

// lanes are the transactions that a writer has in hand at once, beside those that it was told to hold.
const lanes = 4

type writer struct {
	name    string
	pool    *pgxpool.Pool
	journal *workload.Journal
	late    bool // it also writes for workload.Late
	holds   sync.WaitGroup
}

// run writes until ctx ends. Lines of orders name transactions to hold open: "<duration> commit" or
// "<duration> rollback".
func (w *writer) run(ctx context.Context, rate float64, orders io.Reader) error {
	go func() { // ends with the process, or its input
		for lines := bufio.NewScanner(orders); lines.Scan(); {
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

// lane commits one transaction after another, each of one to three events and some extras. Now and then it does an action again,
// whose key the outbox knows, unless it was truncated since.
func (w *writer) lane(ctx context.Context, rate float64) {
	key, late := newKey(), keyOf(workload.Late)
	var singles []action // each the only one of its aggregate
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
			actions = []action{newKey().next()}
			singles = append(singles, actions[0])
		case pick == 1 && len(singles) > 0:
			actions = []action{singles[rand.IntN(len(singles))]}
		case pick == 2:
			actions = scheduledActions()
			cancel = actions[rand.IntN(len(actions))].idempotency
		}
		actions = append(actions, w.extras(late)...)
		switch end := rand.IntN(100); {
		case end < 10:
			w.transact(ctx, actions, 0, false)
		case !w.transact(ctx, actions, 0, true):
			// The outcome is unknown: these actions may still commit after the next ones. So the writer changes the keys, and repeats the same
			// business actions.
			key, late = newKey(), keyOf(workload.Late)
			for try := 0; try < 20 && ctx.Err() == nil && !w.transact(ctx, actions, 0, true); try++ {
				retry.Sleep(ctx, 200*time.Millisecond)
			}
		case cancel != "":
			w.cancel(ctx, cancel)
		}
		if key.n > 50 {
			key = newKey()
		}
		if late.n > 50 {
			late = keyOf(workload.Late)
		}
		retry.Sleep(ctx, time.Duration(float64(events)/rate*float64(time.Second))-time.Since(begun))
	}
}

// extras are the actions that a transaction does beside its main ones.
func (w *writer) extras(late *key) (actions []action) {
	for consumer, oneIn := range map[string]int{workload.Commands: 5, workload.Limited: 6, workload.Replayed: 12} {
		if rand.IntN(oneIn) == 0 {
			actions = append(actions, keyOf(consumer).next())
		}
	}
	if w.late && rand.IntN(2) == 0 {
		actions = append(actions, late.next())
	}
	return actions
}

// hold keeps a transaction open for a while. It outlives ctx as far as it must to end as it was told.
func (w *writer) hold(ctx context.Context, d time.Duration, commit bool) {
	key := newKey()
	w.transact(ctx, []action{key.next(), key.next(), keyOf(workload.Commands).next()}, d, commit)
}

// A key is a thing that the events of a lane happen to, for a while.
type key struct {
	aggregate, consumer string
	n                   int
}

func newKey() *key {
	return keyOf([]string{workload.Plain, workload.Once, workload.Ordered}[rand.IntN(3)])
}

func keyOf(consumer string) *key { return &key{aggregate: uuid.NewString(), consumer: consumer} }

// An action is the business action behind one event or compensation command.
type action struct {
	key
	idempotency string
	delay       time.Duration // of a scheduled event, from the start of its transaction
}

func (k *key) next() action {
	k.n++
	return action{key: *k, idempotency: fmt.Sprintf("drill:%s:%d", k.aggregate, k.n)}
}

var errRollBack = errors.New("this transaction rolls back")

// transact does the actions in one transaction, which it keeps open for a while, and reports false if the outcome is unknown.
func (w *writer) transact(ctx context.Context, actions []action, hold time.Duration, commit bool) (known bool) {
	// A started transaction finishes, unless the server stays unreachable.
	work, cancel := context.WithTimeout(context.WithoutCancel(ctx), hold+20*time.Second)
	defer cancel()
	var ids, commands []string
	note := func(word string) {
		for _, id := range ids {
			w.journal.Note(word, id, 0)
		}
	}
	asked := false
	err := outbox.InTx(work, w.pool, func(tx pgx.Tx) error {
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
			id, err := w.write(work, tx, a)
			if err != nil {
				return err
			}
			if id != "" {
				ids = append(ids, id)
			}
		}
		if hold > 0 {
			retry.Sleep(ctx, hold)
		}
		note(workload.About)
		if !commit {
			return errRollBack
		}
		asked = true
		return nil
	})
	switch {
	case err == nil:
		note(workload.Committed)
		for _, id := range commands {
			w.journal.Note(workload.Enqueued, id, 0)
		}
	case !asked:
		note(workload.RolledBack)
	default:
		note(workload.Unknown)
	}
	return err == nil || errors.Is(err, errRollBack)
}

// write adds one event and its order. An action that was done before, in a transaction whose commit was
// not confirmed, writes nothing and has no id.
func (w *writer) write(ctx context.Context, tx pgx.Tx, a action) (id string, err error) {
	id = uuid.Must(uuid.NewV7()).String()
	due, err := a.due(ctx, tx)
	if err != nil {
		return "", err
	}
	written, err := outbox.Write(ctx, tx, mesh.Event{
		ID: id, Consumer: a.consumer, Type: workload.EventType,
		AggregateType: "drill-order", AggregateID: a.aggregate, IdempotencyKey: a.idempotency,
		MaxRetries: workload.FateOf(a.consumer, id).MaxRetries(),
		Payload:    fmt.Appendf(nil, `{"n":%d}`, a.n),
		NotBefore:  due.Time,
	})
	if err != nil || written.Existed {
		return "", err
	}
	_, err = tx.Exec(ctx, workload.InsertOrder, id, a.idempotency, a.consumer, a.aggregate, a.n, w.name, due)
	return id, err
}

// enqueue adds one command and its row.
func (w *writer) enqueue(ctx context.Context, tx pgx.Tx, a action) (id string, err error) {
	e, err := command.EnqueueTx(ctx, tx, command.Command{
		Consumer: a.consumer, Type: workload.CommandType, AggregateType: "drill-order", AggregateID: a.aggregate,
		IdempotencyKey: a.idempotency, MaxRetries: workload.MaxRetries, Payload: []byte("{}"),
	})
	if err != nil {
		return "", err
	}
	_, err = tx.Exec(ctx, workload.InsertCommand, e.Command.ID, w.name)
	return e.Command.ID, err
}
