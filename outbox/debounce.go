package outbox

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/outbox/store"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
)

// takeDebounce moves a valid Debounce out of event i. It returns the error of an invalid one.
//
// Each write gets a new idempotency key. If a failover brings back an event that was already handled, and a write then
// replaces it, neither the stream nor an inbox takes it for a duplicate.
func (in *writeInput) takeDebounce(i int) error {
	e := &in.events[i]
	d := e.Debounce
	if d == (mesh.Debounce{}) {
		return nil
	}
	probe := mesh.Event{Consumer: "c", Type: "t", AggregateType: "a", AggregateID: "1", Payload: []byte("1"),
		ID: e.ID, IdempotencyKey: e.IdempotencyKey, NotBefore: e.NotBefore, Debounce: d}
	if err := probe.Validate(); err != nil {
		return err
	}
	if in.debounces == nil {
		in.debounces = map[int]mesh.Debounce{}
	}
	in.debounces[i] = mesh.Debounce{Quiet: d.Quiet, AtMost: cmp.Or(d.AtMost, 10*d.Quiet), Key: debounceKey(e)}
	e.Debounce = mesh.Debounce{}
	e.IdempotencyKey = "debounce:" + uuid.NewString()
	return nil
}

// debounceKey joins its parts with a control character, which no explicit key holds. Two tenants may use one id or key.
func debounceKey(e *mesh.Event) string {
	key, name := e.Debounce.Key, tenant.Of(e.Headers)
	switch {
	case key == "":
		key = e.AggregateType + "\x1f" + e.AggregateID
	case name != "":
		key = "\x1f" + key
	}
	if name != "" {
		key += "\x1f" + tenant.Digest(name)
	}
	return key
}

// writeDebounced is [Schema.writeNew] for events of which some are debounced. Each of those takes a statement. They run
// in the order of their keys, so that two calls cannot deadlock.
func (s Schema) writeDebounced(ctx context.Context, d driver, in *writeInput, notify bool) ([]Written, error) {
	var plainAt, debouncedAt []int
	for i := range in.events {
		if _, debounced := in.debounces[i]; debounced {
			debouncedAt = append(debouncedAt, i)
			continue
		}
		plainAt = append(plainAt, i)
	}
	// A write may join a waiting event whose key is the aggregate's id or the explicit key alone, so the order begins with that.
	lockOrder := func(i int) string {
		key := in.debounces[i].Key
		return key[strings.IndexByte(key, '\x1f')+1:]
	}
	slices.SortStableFunc(debouncedAt, func(i, j int) int {
		a, b := &in.events[i], &in.events[j]
		return cmp.Or(cmp.Compare(lockOrder(i), lockOrder(j)), cmp.Compare(a.Type, b.Type), cmp.Compare(a.Consumer, b.Consumer),
			cmp.Compare(in.debounces[i].Key, in.debounces[j].Key))
	})
	written := make([]Written, len(in.events))
	before := in.countBeforeDebounced(plainAt, debouncedAt)
	if err := s.writePlain(ctx, d, in, plainAt[:before], written, notify); err != nil {
		return nil, err
	}
	for _, i := range debouncedAt {
		var err error
		if written[i], err = s.debounce(ctx, d, in, i); err != nil {
			return nil, err
		}
	}
	if err := s.writePlain(ctx, d, in, plainAt[before:], written, notify); err != nil {
		return nil, err
	}
	return written, nil
}

// countBeforeDebounced returns how many of the plain events must be written first, because a debounced event of their
// aggregate follows them. A later event would end its wait.
func (in *writeInput) countBeforeDebounced(plainAt, debouncedAt []int) (count int) {
	aggregate := func(i int) [2]string { return [2]string{in.events[i].AggregateType, in.events[i].AggregateID} }
	last := map[[2]string]int{}
	for _, i := range debouncedAt {
		last[aggregate(i)] = max(last[aggregate(i)], i)
	}
	for n, i := range plainAt {
		if i < last[aggregate(i)] {
			count = n + 1
		}
	}
	return count
}

// writePlain writes the events with the given indexes, and puts their results into written.
func (s Schema) writePlain(ctx context.Context, d driver, in *writeInput, at []int, written []Written, notify bool) error {
	if len(at) == 0 {
		return nil
	}
	plain := &writeInput{to: in.to, largest: in.largest, indexByID: map[string]int{}}
	for n, i := range at {
		plain.indexByID[in.events[i].ID] = n
		plain.events = append(plain.events, in.events[i])
		plain.headers = append(plain.headers, in.headers[i])
	}
	others, err := s.writeNew(ctx, d, plain, notify)
	in.relayAsleep = in.relayAsleep || plain.relayAsleep
	for n := range others {
		written[at[n]] = others[n]
	}
	return err
}

func (s Schema) debounce(ctx context.Context, d driver, in *writeInput, i int) (Written, error) {
	e, by := in.events[i], in.debounces[i]
	expression, payload := d.payload(e.Payload)
	statement := s.SQL(strings.Replace(in.to.debounced, "{{payload}}", expression, 1))
	args := []any{in.largest, e.ID, e.Consumer, e.Type, e.AggregateType, e.AggregateID, e.IdempotencyKey, payload, e.ContentType, in.headers[i],
		e.TraceID, store.MaxRetriesColumn(&e), store.TimeText(e.Time), by.Key, by.Quiet.Microseconds(), by.AtMost.Microseconds()}
	w := Written{Row: Row{Event: e}}
	err := d.Query(ctx, statement, args, func(scan scanner) error {
		w.Row.Status = StatusScheduled
		return store.WithHexTimes(scan)(&w.Row.ID, &w.Row.CreatedAt, &w.Row.NotBefore)
	})
	if err != nil {
		return Written{}, fmt.Errorf("outbox: write a debounced event: %w", store.Schema(s).ExplainMissing(err))
	}
	if w.Row.Status == "" {
		return Written{}, cmp.Or(s.checkFit(ctx, d, in), fmt.Errorf("outbox: a trigger or rule has dropped the debounced event %s", e.ID))
	}
	w.Replaced = w.Row.ID != e.ID
	w.Row.UpdatedAt = w.Row.CreatedAt
	w.Row.Time = defaultTime(w.Row)
	return w, nil
}

// CancelDebounced deletes the debounced events that still wait, and returns their number, which may be 0.
//
// Make e as you would to write or publish it. It names the events by its Consumer, its Type and its Debounce.Key. Without
// a key, it names those about its aggregate, whatever their keys. Its other fields are ignored, except for the header
// tenant, which may come from the context. With a tenant, it names no other tenant's events. Without one,
// it names every tenant's.
//
// An event whose transaction has not committed is not found, so lock the aggregate's row in both transactions.
func (c Client[Tx]) CancelDebounced(ctx context.Context, tx Tx, e mesh.Event) (cancelled int, err error) {
	conn, err := c.conn(tx)
	if err != nil {
		return 0, err
	}
	probe := mesh.Event{Consumer: cmp.Or(e.Consumer, "c"), Type: e.Type, AggregateType: e.AggregateType, AggregateID: e.AggregateID, Payload: []byte("1")}
	if e.Debounce.Key != "" {
		probe.AggregateType, probe.AggregateID = "a", "1"
		probe.Debounce = mesh.Debounce{Quiet: time.Second, Key: e.Debounce.Key}
	}
	if err := probe.Validate(); err != nil {
		return 0, fmt.Errorf("outbox: cancel refused: %w", err)
	}
	c.headers.Fill(ctx, &e)
	args := []any{e.Consumer, e.Type, probe.AggregateType, probe.AggregateID, e.Debounce.Key, tenant.Of(e.Headers)}
	_, err = store.Schema(c.schema).QueryScheduled(ctx, conn, `select {{schema}}.cancel_debounced($1, $2, $3, $4, $5, $6)`, args, func(scan scanner) error {
		return scan(&cancelled)
	})
	return cancelled, err
}
