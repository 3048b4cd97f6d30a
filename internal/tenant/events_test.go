//go:build full

package tenant_test

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

type language int

const (
	inGo language = iota
	inSQL
)

// An option changes a trial's event, which is otherwise published at once.
type option func(*mesh.Event)

func written(e *mesh.Event)     { e.Consumer = "reader" }
func later(e *mesh.Event)       { e.NotBefore = time.Now().Add(time.Hour) }
func otherID(e *mesh.Event)     { e.AggregateID += "-other" }
func otherType(e *mesh.Event)   { e.AggregateType = "invoice" }
func withoutKey(e *mesh.Event)  { e.IdempotencyKey = "" }
func keyOfCopy(e *mesh.Event)   { e.IdempotencyKey = "reader:" + e.IdempotencyKey }
func debounceKey(e *mesh.Event) { e.Debounce.Key = "key-" + e.AggregateID }
func emptyHeader(e *mesh.Event) { e.Headers = map[string]string{"tenant": e.Headers["tenant"]} }

func (c trial) event(tenant string, options ...option) mesh.Event {
	e := mesh.Event{Type: placed.Type, AggregateType: "order", AggregateID: c.id, IdempotencyKey: c.id, Payload: []byte("1")}
	if tenant != "" {
		e.Headers = map[string]string{"tenant": tenant}
	}
	for _, change := range options {
		change(&e)
	}
	return e
}

func (c trial) debounced(tenant string, options []option) mesh.Event {
	e := c.event(tenant, options...)
	withoutKey(&e)
	e.Debounce.Quiet = time.Hour
	return e
}

// call selects an SQL function with the fields of an event.
func (c trial) call(function string, e mesh.Event, result any) error {
	return c.Pool.QueryRow(c.t.Context(), `select mesh.`+function, pgx.NamedArgs{
		"consumer": e.Consumer, "type": e.Type, "aggregate": e.AggregateType, "id": e.AggregateID, "key": e.IdempotencyKey,
		"headers": e.Headers, "tenant": e.Headers["tenant"], "at": e.NotBefore, "debounce": e.Debounce.Key,
	}).Scan(result)
}

func functionFor(e mesh.Event) string {
	const event = `@type, @aggregate, @id, '1', headers => @headers`
	switch {
	case e.Debounce.Quiet > 0:
		return `debounce('1 h', @consumer, ` + event + `, key => @debounce)`
	case e.Consumer == "" && e.NotBefore.IsZero():
		return `publish(` + event + `, idempotency_key => @key)`
	case e.Consumer == "":
		return `publish(` + event + `, idempotency_key => @key, not_before => @at)`
	case e.NotBefore.IsZero():
		return `write(@consumer, ` + event + `, idempotency_key => @key)`
	}
	return `schedule(@at, @consumer, ` + event + `, idempotency_key => @key)`
}

func (c trial) send(in language, e mesh.Event) outcome {
	c.t.Helper()
	var w outbox.Written
	var err error
	if in == inSQL {
		err = c.call(functionFor(e), e, &w)
	} else {
		err = c.as("", func(ctx context.Context, tx pgx.Tx) error {
			send := c.box.Write
			if e.Consumer == "" {
				send = c.box.Publish
			}
			all, err := send(ctx, tx, e)
			if err == nil {
				w = all[0]
			}
			return err
		})
	}
	if w.Replaced {
		return c.unlessRefused(err, reaches)
	}
	return c.unlessRefused(err, repetition(w.Existed, w.Differs))
}

// store sends an event that must be new.
func (c trial) store(in language, e mesh.Event) {
	c.t.Helper()
	if got := c.send(in, e); got != apart {
		c.t.Fatalf("a new event %s", got)
	}
}

func (c trial) awaitHandlers() {
	c.await(`bool_and(status = 'dispatched') is true from mesh.outbox where aggregate_id = $1`)
}

func (c trial) erase() {
	c.awaitHandlers()
	c.exec(`update mesh.outbox set headers = '{}', payload = '', content_type = '` + mesh.ErasedContentType + `' where aggregate_id = $1`)
}

func reuseKey(in language, options ...option) func(trial) outcome {
	return func(c trial) outcome {
		c.store(in, c.event(c.first, options...))
		return c.send(in, c.event(c.second, options...))
	}
}

func reuseErasedKey(in language, options ...option) func(trial) outcome {
	options = append(options, written)
	return func(c trial) outcome {
		c.store(in, c.event(c.first, written))
		c.erase()
		return c.send(in, c.event(c.second, options...))
	}
}

func copyMeetsKey(c trial) outcome {
	c.store(inGo, c.event(c.first, written, keyOfCopy))
	return c.copyOf(c.event(c.second))
}

func copyMeetsErasedKey(change option) func(trial) outcome {
	return func(c trial) outcome {
		c.store(inGo, c.event(c.first, written, keyOfCopy))
		c.erase()
		return c.copyOf(c.event(c.second, change))
	}
}

// copyOf publishes an event, and looks for its subscriber's copy.
func (c trial) copyOf(e mesh.Event) outcome {
	c.store(inGo, e)
	c.await(`(s.place >= e.position) is true from mesh.topic_event e join mesh.topic_subscriber s using (event_type) where e.idempotency_key = $1`)
	return apartUnless(c.holds(`count(*) = 0 from mesh.topic_event e join mesh.outbox o on o.id = mesh.topic_copy_id(e.id, 'reader', 0)
		where e.idempotency_key = $1`), repeat)
}

// becomeDue lets the second event wait until the first has taken its key.
func (c trial) becomeDue(options ...option) {
	c.store(inGo, c.event(c.second, append(options, later)...))
	c.store(inGo, c.event(c.first, options...))
	c.must(outbox.DefaultSchema.Reschedule(c.t.Context(), c.Pool, c.id, time.Now().Add(-time.Second)))
}

func dueWriteMeetsKey(c trial) outcome {
	c.becomeDue(written)
	c.await(`count(*) = 0 from mesh.scheduled where aggregate_id = $1 and blocked_by is distinct from 'key'`)
	return apartUnless(c.holds(`count(*) = 0 from mesh.scheduled where aggregate_id = $1`), repeat)
}

func duePublishMeetsKey(c trial) outcome {
	c.becomeDue()
	c.await(`count(*) = 0 from mesh.topic_scheduled where aggregate_id = $1`)
	return apartUnless(c.holds(`count(*) = 1 from mesh.topic_event where aggregate_id = $1`), repeat)
}

func keyOfAnotherOutbox(c trial) outcome {
	other := meshtest.WithPool(c.t, c.other.Pool)
	other.AwaitStatus(other.Write(c.event(c.first, written))[0].Row.ID, outbox.StatusDispatched)
	c.store(inGo, c.event(c.second, written))
	c.await(`settled_at is not null from mesh.outbox where aggregate_id = $1`)
	return apartUnless(c.holds(`duplicate_of is not null from mesh.outbox where aggregate_id = $1`), repeat)
}

// meetNote delivers two events with one key to a transactional handler, as after a purge of the first.
func meetNote(consumer string) func(trial) outcome {
	return func(c trial) outcome {
		for _, tenant := range []string{c.first, c.second} {
			c.store(inGo, c.event(tenant, func(e *mesh.Event) { e.Consumer = consumer }))
			c.awaitHandlers()
			c.exec(`delete from mesh.outbox where aggregate_id = $1`)
		}
		return apartUnless(c.holds(`count(*) = 1 from effect where aggregate_id = $1`), repeat)
	}
}

func reschedule(c trial) outcome {
	c.store(inGo, c.event(c.first, written, later))
	err := c.as(c.second, func(ctx context.Context, tx pgx.Tx) error {
		return c.box.Reschedule(ctx, tx, c.id, time.Now().Add(48*time.Hour))
	})
	return c.unlessRefused(err, apartUnless(c.holds(`not_before > now() + '1 day' from mesh.scheduled where aggregate_id = $1`), reaches))
}

func cancel(c trial) outcome {
	c.store(inGo, c.event(c.first, later))
	err := c.as(c.second, func(ctx context.Context, tx pgx.Tx) error { return c.box.Cancel(ctx, tx, c.id) })
	return c.unlessRefused(err, apartUnless(c.holds(`count(*) = 0 from mesh.topic_scheduled where aggregate_id = $1`), reaches))
}

func debounce(in language, options ...option) func(trial) outcome {
	return func(c trial) outcome {
		c.store(inGo, c.debounced(c.first, options)) // so both languages must make the same key
		return c.send(in, c.debounced(c.second, options))
	}
}

func cancelDebounced(in language, options ...option) func(trial) outcome {
	return func(c trial) outcome {
		c.store(in, c.debounced(c.first, options))
		e := c.debounced(c.second, options)
		var cancelled int
		if in == inSQL {
			c.must(c.call(`cancel_debounced(@consumer, @type, @aggregate, @id, @debounce, @tenant)`, e, &cancelled))
		} else {
			c.must(c.as("", func(ctx context.Context, tx pgx.Tx) (err error) {
				cancelled, err = c.box.CancelDebounced(ctx, tx, e)
				return err
			}))
		}
		return apartUnless(cancelled == 1, reaches)
	}
}

func (c trial) schedule(tenant string, options ...option) outbox.Recurring {
	return outbox.Recurring{Name: c.id, Cron: "@yearly", Event: c.event(tenant, append(options, withoutKey)...)}
}

func (c trial) set(in language, r outbox.Recurring) error {
	if in == inSQL {
		return c.call(`recur(@id, @consumer, @type, @aggregate, @id, '1', '@yearly', headers => @headers)`, r.Event, nil)
	}
	return c.as("", func(ctx context.Context, tx pgx.Tx) error { return c.box.SetRecurring(ctx, tx, r) })
}

const scheduleChanged = `aggregate_type = 'invoice' from mesh.recurring where name = $1`

func setRecurring(in language) func(trial) outcome {
	return func(c trial) outcome {
		c.must(c.set(in, c.schedule(c.first)))
		err := c.set(in, c.schedule(c.second, otherType))
		return c.unlessRefused(err, apartUnless(c.holds(scheduleChanged), reaches))
	}
}

func removeRecurring(c trial) outcome {
	c.must(c.set(inGo, c.schedule(c.first)))
	var removed bool
	err := c.as(c.second, func(ctx context.Context, tx pgx.Tx) (err error) {
		removed, err = c.box.RemoveRecurring(ctx, tx, c.id)
		return err
	})
	return c.unlessRefused(err, apartUnless(removed, reaches))
}

func declareRecurring(c trial) outcome {
	env := meshtest.On(c.t, c.Pool, c.NC)
	_, stop := env.Handle(c.box.Recur(c.schedule(c.first)))
	c.await(`count(*) = 1 from mesh.recurring where name = $1`)
	stop()
	env.Handle(c.box.Recur(c.schedule(c.second, otherType)))
	c.await(`contested_at is not null or ` + scheduleChanged)
	return apartUnless(c.holds(scheduleChanged), reaches)
}

func offerToEndpoint(c trial) outcome {
	e := c.event(c.second, written)
	endpoint := endpoints.Endpoint{Tenant: c.first, Consumers: []string{e.Consumer}, Named: []string{e.Type}}
	return apartUnless(endpoint.Wants(&e), reaches)
}
