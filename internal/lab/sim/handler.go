package sim

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The settings of a service that has its own. Webhooks always have these attempts.
const (
	maxAttempts    = 3
	ownConcurrency = 2
	handlerTimeout = 8 * time.Second
)

const maxBackoff = 4 * time.Second

var eventTypes = []string{"order.created", "order.renamed"}

// handlers returns a reader's subscriptions, one for each type.
func (i *instance) handlers(reader, consumer string, once bool) (subs []mesh.Subscription) {
	for _, kind := range eventTypes {
		s := i.handler(reader, i.route(reader, consumer, kind), once)
		if !i.settings.keepsDefaults() {
			s.MaxAttempts = maxAttempts
			s.RetryFor = i.settings.retryFor(reader)
			s.Timeout = handlerTimeout
			s.Concurrency = ownConcurrency
		}
		if i.settings.defaults().Tenant == "" {
			s.FairBy = i.settings.fairBy()
		}
		s.AckWait = i.settings.duration("ack-wait")
		s.Backoff = mesh.Backoff{Base: time.Second, Cap: maxBackoff}
		s.Unordered = i.settings["ordered"] == "no"
		s.BatchSize = number(i.settings["batch"])
		s.Limit = limitOf(i.settings)
		subs = append(subs, s)
	}
	return subs
}

func (i *instance) handler(reader string, route mesh.Route[payload], once bool) mesh.Subscription {
	db := i.world.database(i.settings["home"])
	if i.world.isRestorable(reader) {
		db = i.world.restorable
	}
	pool := cmp.Or(i.proxied[db], i.pools[db])
	switch {
	case once && i.settings["driver"] == "sql":
		return handleOnce(i, outbox.NewSQL(stdlib.OpenDBFromPool(pool)), reader, route, func(ctx context.Context, tx *sql.Tx, args ...any) error {
			_, err := tx.ExecContext(ctx, insertEffect, args...)
			return err
		})
	case once:
		return handleOnce(i, outbox.New(pool), reader, route, addEffect)
	case i.settings["batch"] == "0":
		return mesh.Handle(route, func(ctx context.Context, d mesh.Delivery[payload]) error { return i.perform(ctx, reader, d, nil) })
	}
	return mesh.HandleBatch(route, func(ctx context.Context, b mesh.Batch[payload]) error {
		ctx, end := i.beginBatch(ctx, reader, b)
		defer end()
		for _, d := range b {
			d.Fail(i.perform(ctx, reader, d.Delivery, nil))
		}
		return nil
	})
}

// home is the database in which the handlers have their effects, except those that a restore may hit.
func (i *instance) home() *pgxpool.Pool { return i.pools[i.world.database(i.settings["home"])] }

func addEffect(ctx context.Context, tx pgx.Tx, args ...any) error {
	_, err := tx.Exec(ctx, insertEffect, args...)
	return err
}

func handleOnce[Tx any](i *instance, box outbox.Client[Tx], reader string, route mesh.Route[payload], insert func(context.Context, Tx, ...any) error) mesh.Subscription {
	// own is the event's context, which names it as the cause. Without that, a bill that is written again is a clash.
	one := func(ctx, own context.Context, tx Tx, d mesh.Delivery[payload]) error {
		return i.perform(ctx, reader, d, func() error {
			if d.Data.Script == "write" && reader == "orders" {
				if _, err := box.Write(ctx, tx, childOf(&event{payload: d.Data}, nil).message()); err != nil {
					return err
				}
			}
			if d.Data.Script == followUpScript && reader == "orders" {
				if _, err := box.Write(ctx, tx, followUpOf(d.Data.Mark)); err != nil {
					return err
				}
			}
			if d.Data.Script == billScript && reader == "orders" && i.world.hasShop() {
				if _, err := box.Write(own, tx, billOf(d.Data.Mark)); err != nil {
					return err
				}
			}
			if strings.Contains(d.IdempotencyKey, orderKey) {
				if _, err := box.Write(ctx, tx, receiptOf(d.Data)); err != nil {
					return err
				}
			}
			return insert(ctx, tx, reader, d.Data.Mark, d.Data.Edited, 1, time.Now())
		})
	}
	if i.settings["batch"] == "0" {
		return outbox.Handle(box, route, func(ctx context.Context, tx Tx, d mesh.Delivery[payload]) error { return one(ctx, ctx, tx, d) })
	}
	return outbox.HandleBatch(box, route, func(ctx context.Context, tx Tx, b mesh.Batch[payload]) error {
		ctx, end := i.beginBatch(ctx, reader, b)
		defer end()
		for _, d := range b {
			if err := one(ctx, d.Context(), tx, d.Delivery); err != nil {
				d.Fail(err)
				break
			}
		}
		if len(b) > 1 {
			i.world.acted("batches")
		}
		return nil
	})
}

// childOf returns the event that the script "write" writes.
func childOf(parent *event, home *database) *event {
	return &event{
		payload: newPayload(parent.Mark+"c", "child", ""), outbox: home, consumer: "mail", kind: eventTypes[0],
		written: parent.written, committed: parent.written, parent: parent,
	}
}

// A batchCall is one call of a handler that takes batches. The journal guards it.
type batchCall struct {
	offers map[string]int // by mark, before this call
	runs   []*run
}

type batchKey struct{}

// beginBatch counts the call for each of its events. end must be deferred.
func (i *instance) beginBatch(ctx context.Context, reader string, b mesh.Batch[payload]) (_ context.Context, end func()) {
	call := &batchCall{offers: map[string]int{}}
	i.world.journal.add(func(j *journal) {
		for _, d := range b {
			call.offers[d.Data.Mark] = j.offer(reader, d.Data.Mark)
		}
	})
	return context.WithValue(ctx, batchKey{}, call), func() {
		i.world.journal.add(func(*journal) {
			for _, r := range call.runs {
				r.batchEnded = time.Now()
			}
			if slices.ContainsFunc(call.runs, func(r *run) bool { return !r.spoiled.IsZero() }) {
				for _, r := range call.runs {
					r.spoiled = time.Now()
				}
			}
		})
	}
}

// offer counts a call that has an event, and returns the number of earlier ones.
func (j *journal) offer(reader, mark string) int {
	j.offers[[2]string{reader, mark}]++
	return j.offers[[2]string{reader, mark}] - 1
}

var errPanic = errors.New("it panics")

// perform notes a run in the journal, follows its script, and then has its effect, if any.
func (i *instance) perform(ctx context.Context, reader string, d mesh.Delivery[payload], effect func() error) (err error) {
	if i.wire.isDead() {
		return errUnreachable
	}
	if d.Generation == 0 && d.LastAttempt > 0 && d.PublishedAt().IsZero() {
		i.world.fail("misinformed", reader, "attempt %d of %s has no PublishedAt, although it is no replay", d.Attempt, d.Data.Mark)
	}
	r := &run{
		payload: d.Data, reader: reader, process: i.name, settings: i.settings, eventID: i.world.rowOf(reader, d), attempt: d.Attempt, last: d.MaxAttempts,
		sequence: cmp.Or(d.Position, d.Sequence), began: time.Now(), told: identity{d.Consumer, d.ID, d.IdempotencyKey},
	}
	earlier := 0
	batch, inBatch := ctx.Value(batchKey{}).(*batchCall)
	i.world.journal.add(func(j *journal) {
		earlier = len(filter(j.runs, func(other *run) bool { return other.reader == reader && other.Mark == r.Mark }))
		j.runs = append(j.runs, r)
		if inBatch {
			r.offers = batch.offers[r.Mark]
			batch.runs = append(batch.runs, r)
		} else {
			r.offers = j.offer(reader, r.Mark)
		}
	})
	if owner := i.world.reader(reader); d.Data.Script == "tomorrow" && (owner == nil || !i.world.waitsForTomorrow(owner)) {
		d.Data.Script = "flaky"
	}
	err = errPanic
	defer func() {
		if !i.wire.isDead() {
			i.log.Info().Err(err).Msgf("%s has run %s", reader, r.Mark)
			i.world.journal.add(func(*journal) { r.end(ctx, d.Data.Script, err) })
		}
	}()
	i.world.lagBehind(reader, inBatch)
	if err = i.world.follow(ctx, d.Data, earlier, i.settings.timeout()); err == nil && effect != nil {
		err = effect()
	}
	return err
}

func (r *run) end(ctx context.Context, script string, err error) {
	r.ended = time.Now()
	r.succeeded = err == nil
	if err == errPanic || ctx.Err() != nil || r.ended.Sub(r.began) >= r.settings.timeout() {
		r.spoiled = r.ended
	}
	switch {
	case err == nil:
	case r.reader == "hook": // a sender retries any answer, with a backoff of its own
		r.again = 24 * time.Hour
	case context.Cause(ctx) != ctx.Err(): // an operator has cancelled the run
		r.postponed = true
		r.again = time.Second + r.settings.duration("poll")
	case errors.As(err, new(*mesh.PermanentError)):
	case errors.As(err, new(*mesh.PostponedError)):
		r.postponed = true
		r.again = postponement + r.settings.duration("poll") // the relay may have to send it again
	case script == "tomorrow" && errors.Is(err, errScript):
		r.again = 24 * time.Hour
	case r.attempt < r.last:
		r.again = maxBackoff
		if r.settings.fairBy() != "" || r.settings.retryFor(r.reader) > 0 {
			r.again += time.Second // the retry waits in its row, for which the relay looks once a second
		}
	}
}
