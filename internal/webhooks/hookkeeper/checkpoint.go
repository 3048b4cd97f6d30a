package hookkeeper

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
)

// A checkpoint is what an outbox keeps in Postgres about the queues, so that it can fill them again after NATS has lost
// data. It is stored; keep its JSON.
type checkpoint struct {
	Source  string           `json:"source"`  // the outbox's id in the witness's subject
	Witness int64            `json:"witness"` // the number of the latest [hookqueue.Witness]
	Run     string           `json:"run"`     // see [hookqueue.StreamState]
	Home    home             `json:"home"`    // a possible clone keeps its original's, until an operator has restored the endpoints
	Routed  hookqueue.Routed `json:"routed"`
	Waits   map[string]wait  `json:"waits,omitempty"`   // by queue; an empty queue has none
	Watched []string         `json:"watched,omitempty"` // the outboxes that have a witness
	Senders []string         `json:"senders,omitempty"` // the outboxes whose events have reached a queue
	Unknown span             `json:"unknown,omitzero"`  // a loss may hide endpoints that were created in it, and that only other outboxes have copied

	revision int64 // 0 if none is stored
}

// A home identifies the servers of a checkpoint. A clone of the database with its own NATS differs in both parts.
type home struct {
	Postgres int64 `json:"postgres"` // when the server started, in microseconds
	Store    int64 `json:"store"`    // when the queues' stream was created
}

func (h home) overlaps(o home) bool {
	return h != home{} && (h.Postgres == o.Postgres || h.Store == o.Store)
}

func (k *Keeper) readHome(ctx context.Context, stream hookqueue.StreamState) (home, error) {
	var start time.Time
	if err := (readcommitted.DB{Pool: k.deps.DB}).QueryRow(ctx, `select pg_postmaster_start_time()`).Scan(&start); err != nil {
		return home{}, fmt.Errorf("admin: read when Postgres started: %w", err)
	}
	return home{start.UnixMicro(), stream.Created}, nil
}

type span struct {
	After  time.Time `json:"after"`
	Before time.Time `json:"before"`
}

func (s span) has(t time.Time) bool { return t.After(s.After) && t.Before(s.Before) }

// A wait describes the undelivered events of one endpoint.
type wait struct {
	From time.Time `json:"from"` // none was sent by its relay earlier
	// LateUntil is when the queue last got an event that was older than routingDelay. Until the queue has passed that
	// event, its first message says nothing about From.
	LateUntil  time.Time       `json:"lateUntil,omitzero"`
	RefilledAt time.Time       `json:"refilledAt,omitzero"` // when Gaps last shrank
	Gaps       []hookqueue.Gap `json:"gaps,omitempty"`      // of this outbox; their bucket may go back too
	Owed       bool            `json:"owed,omitempty"`      // NATS lacks the endpoint, which gets all events since From once it is back
}

const routingDelay = 10 * time.Second

func (c *checkpoint) owes() bool {
	return c != nil && slices.ContainsFunc(slices.Collect(maps.Values(c.Waits)), func(w wait) bool { return w.Owed })
}

func (c *checkpoint) hasGaps() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(c.Waits)), func(w wait) bool { return len(w.Gaps) > 0 })
}

// isOwed reports whether NATS lacked an endpoint at the checkpoint.
func (c *checkpoint) isOwed(e *endpoints.Endpoint) bool {
	return c.Waits[endpoints.SubscriptionOf(e.ID)].Owed || c.Unknown.has(e.CreatedAt)
}

// routedFor returns the time before which an endpoint needs no more events from the router.
func routedFor(e *endpoints.Endpoint, r hookqueue.Routed) time.Time {
	return later(r.Until(e.Consumers...), e.QueuedSince())
}

// waitsFrom returns the time before which all events of an endpoint were delivered or exhausted.
func (c *checkpoint) waitsFrom(e *endpoints.Endpoint) time.Time {
	from := routedFor(e, c.Routed)
	if c.Unknown.has(e.CreatedAt) {
		return e.QueuedSince()
	}
	if w, waits := c.Waits[endpoints.SubscriptionOf(e.ID)]; waits {
		return later(earlier(w.From, from), e.CreatedAt)
	}
	return from
}

// lostFrom returns the time from which an endpoint's queue may lack events, if the stream still has witness w.
func (c *checkpoint) lostFrom(e *endpoints.Endpoint, w hookqueue.Witness) time.Time {
	waiting := c.Waits[endpoints.SubscriptionOf(e.ID)]
	if w.Number == 0 || c.isOwed(e) || waiting.RefilledAt.After(w.Routed.At) {
		return c.waitsFrom(e)
	}
	kept := earlier(routedFor(e, w.Routed), routedFor(e, c.Routed))
	if e.Ordered { // the stream may have got delivered events back, which their successors must follow again
		return kept
	}
	return later(kept, c.waitsFrom(e))
}

// nextWait updates an endpoint's wait, given its present gaps. first is when its oldest queued event was stored, or zero.
func (c *checkpoint) nextWait(e *endpoints.Endpoint, gaps []hookqueue.Gap, first, now time.Time) wait {
	w := c.Waits[endpoints.SubscriptionOf(e.ID)]
	w.From = c.waitsFrom(e)
	w.Owed = false
	oldestNew := routedFor(e, c.Routed) // of the events that the queue has got since c
	for _, g := range slices.Concat(w.Gaps, gaps) {
		oldestNew = earlier(oldestNew, g.Since)
	}
	if now.Sub(oldestNew) > routingDelay {
		w.LateUntil = now
	}
	if slices.ContainsFunc(w.Gaps, func(old hookqueue.Gap) bool { return !slices.ContainsFunc(gaps, old.IsWithin) }) {
		w.RefilledAt = now
	}
	w.Gaps = gaps
	switch {
	case first.IsZero():
	case c.revision == 0:
		w.From = earlier(w.From, first.Add(-routingDelay))
	case first.After(w.LateUntil):
		w.From = later(w.From, first.Add(-routingDelay))
	}
	w.From = earlier(w.From, oldestNew)
	return w
}

func earlier(a, b time.Time) time.Time { return slices.MinFunc([]time.Time{a, b}, time.Time.Compare) }
func later(a, b time.Time) time.Time   { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }

// The checkpoint is a row of table admin_backup, which `jetmesh outbox detach` empties.
const selectCheckpoint = `select document::text, revision from {{schema}}.admin_backup where bucket = 'webhook-queues' and key = 'checkpoint'`

func (k *Keeper) loadCheckpoint(ctx context.Context) (*checkpoint, error) {
	c := new(checkpoint)
	var document string
	err := readcommitted.DB{Pool: k.deps.DB}.QueryRow(ctx, k.deps.Schema.SQL(selectCheckpoint)).Scan(&document, &c.revision)
	if err == nil {
		err = json.Unmarshal([]byte(document), c)
	}
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return nil, fmt.Errorf("admin: read the checkpoint of the webhook queues: %w", err)
	}
	return c, nil
}

const upsertCheckpoint = `
insert into {{schema}}.admin_backup as b (bucket, key, document, store, revision) values ('webhook-queues', 'checkpoint', $1::text::json, 0, $2)
on conflict (bucket, key) do update set document = excluded.document, revision = excluded.revision, saved_at = now()
where b.revision + 1 = excluded.revision`

// storeCheckpoint returns [mesh.ErrConflict] if another admin server has stored this revision.
func (k *Keeper) storeCheckpoint(ctx context.Context, c *checkpoint) error {
	document, err := json.Marshal(c)
	if err != nil {
		return fmt.Errorf("admin: encode the checkpoint of the webhook queues: %w", err)
	}
	tag, err := readcommitted.DB{Pool: k.deps.DB}.Exec(ctx, k.deps.Schema.SQL(upsertCheckpoint), string(document), c.revision)
	if err == nil && tag.RowsAffected() == 0 {
		err = mesh.ErrConflict
	}
	if err != nil {
		return fmt.Errorf("admin: store the checkpoint of the webhook queues: %w", err)
	}
	return nil
}
