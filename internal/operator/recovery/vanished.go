package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/marks"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/message/cloudevent"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/operator"
	"jetmesh/internal/tenant"
	"jetmesh/mesh"
)

const (
	vanishedBatch = 1000
	// MaxListed bounds the vanished events that are listed. All are counted.
	MaxListed = 100_000
)

// Vanished lists the events that an outbox has sent, and whose rows it has lost.
type Vanished struct {
	// SearchedSince is the time of the oldest message in NATS. Earlier events may have vanished too.
	SearchedSince time.Time       `json:"searchedSince,omitzero"`
	Count         int             `json:"count"` // without those that were written again
	WrittenAgain  int             `json:"writtenAgain,omitempty"`
	KeysReused    int             `json:"keysReused,omitempty"` // among Count
	HasSent       bool            `json:"-"`                    // the outbox has had a relay
	HasFlows      bool            `json:"-"`
	Events        []VanishedEvent `json:"events,omitempty"`

	// An event that is written again has new ids, so only a transactional handler knows it for a repeat. These are the
	// other receivers: of the events that were written again, and of those that may be.
	GetTwice    []string `json:"getTwice,omitempty"`
	MayGetTwice []string `json:"mayGetTwice,omitempty"`
	// MayDropNew are the receivers of events whose keys were used again, which jetmesh cannot check for clashes.
	MayDropNew []string `json:"mayDropNew,omitempty"`
	// Participants have got requests or undos that their flows no longer know of.
	Participants []string `json:"participants,omitempty"`
	// Endpoints has the names of the webhook endpoints among the receivers, by their subscriptions.
	Endpoints map[string]string `json:"endpoints,omitempty"`
	// Trimmed says that NATS no longer has the first messages that were sent after the backup.
	Trimmed bool `json:"trimmed,omitempty"`

	sent         marks.Period // from the first of the events to the last, listed or not
	unrecognised bool         // see [Vanished.RepeatsUnrecognised]

	requests  []VanishedEvent // of flows, and their undos; only during the search
	reminders []mesh.Event    // see [RemindFlows]
	doneFlows int             // that the reminders come too late for
}

// A VanishedEvent is one message. A published event has one for each subscriber, and each tap has one of its own.
type VanishedEvent struct {
	ID            string    `json:"id"`      // the publisher's id of a published event
	EventID       string    `json:"eventId"` // the id that handlers have got, and that an endpoint has got as Webhook-Id
	SentAt        time.Time `json:"sentAt"`
	Type          string    `json:"type"`
	AggregateType string    `json:"aggregateType"`
	AggregateID   string    `json:"aggregateId"`
	Tenant        string    `json:"tenant,omitempty"`
	Key           string    `json:"idempotencyKey,omitempty"`
	Consumer      string    `json:"consumer"`
	// WrittenAgain says that a newer event has its key, and its cause or payload: a handler or a client has repeated it.
	WrittenAgain bool `json:"writtenAgain,omitempty"`
	// KeyReusedBy is the id of a newer event that has its key for another action, as when an id was issued again.
	KeyReusedBy string `json:"keyReusedBy,omitempty"`
	// Subscriptions by whether the message was delivered to them. A delivery does not prove a success.
	DeliveredTo []string `json:"deliveredTo,omitempty"`
	WaitsFor    []string `json:"waitsFor,omitempty"`
	// UncertainAt has those whose databases went back too. Only their own tables show whether they have the effect.
	UncertainAt []string `json:"uncertainAt,omitempty"`

	event     *mesh.Event // only until it is listed
	seq       uint64
	sameCause bool // as the event that repeats it, or neither has one
}

// RepeatsUnrecognised reports whether a receiver in GetTwice has nothing by which to recognise a repeat.
func (v *Vanished) RepeatsUnrecognised() bool { return v.unrecognised }

// selectVanished returns the positions of the messages that have no row and no entry in the log, unless the relay may have
// purged those. A scheduled event that went back to waiting has not vanished.
const selectVanished = `
select array(
	select m.n - 1 from unnest($1::text[]::uuid[], $2::text[]::uuid[], $3::text[], $4::text[], $5::timestamptz[], $6::bool[])
		with ordinality m (row_id, id, consumer, type, sent_at, published, n)
	where coalesce((select true from {{schema}}.outbox where id in (m.row_id, m.id) limit 1), (select true from {{schema}}.scheduled where id = m.id),
		(select true from {{schema}}.topic_event where id = m.id), (select true from {{schema}}.topic_scheduled where id = m.id),
		m.sent_at <= case when not m.published then (select (purged_written ->> m.consumer)::timestamptz from {{schema}}.meta)
			else (select purged_until + interval '1 minute' from {{schema}}.topic where event_type = m.type) end) is not true
	order by 1)`

// FindVanished reads the headers of the whole events stream, and looks up the rows of the outbox's own messages. wentBackTo
// is as in [Report].
func FindVanished(ctx context.Context, op operator.Operator, wentBackTo time.Time) (v Vanished, err error) {
	db, m := databaseOf(op), op.Mesh
	var sources []string
	const usedSources = `select coalesce((select (former_sources || source_id)::text[] from {{schema}}.meta where stream_created is not null), '{}'),
		exists (select from {{schema}}.flow)`
	if err := db.QueryRow(ctx, usedSources, nil, &sources, &v.HasFlows); err != nil || len(sources) == 0 {
		return v, err
	}
	v.HasSent = true
	v.Endpoints = map[string]string{}
	stream, err := m.Events(ctx)
	if err != nil {
		return v, err
	}
	all, err := readReceivers(ctx, op)
	if err != nil {
		return v, err
	}
	state := stream.CachedInfo().State
	var first uint64
	if state.Msgs > 0 {
		if first, err = v.search(ctx, op, stream, sources, all); err != nil {
			return v, err
		}
	}
	undated := wentBackTo.IsZero() || !wentBackTo.Before(v.sent.Since) // only the messages tell when the loss began
	beginsInLoss := undated && v.Count > 0 && state.FirstSeq > 1 && v.Events[0].seq == first
	if beginsInLoss || lacksMessagesSince(state, wentBackTo) {
		err = v.addTrimmed(ctx, db, all)
	}
	v.MayGetTwice = slices.DeleteFunc(v.MayGetTwice, func(name string) bool { return slices.Contains(v.GetTwice, name) })
	return v, err
}

// search adds the stream's vanished events. It returns the sequence of the outbox's first message.
func (v *Vanished) search(ctx context.Context, op operator.Operator, stream jetstream.Stream, sources []string, all receivers) (first uint64, err error) {
	db, m, state := databaseOf(op), op.Mesh, stream.CachedInfo().State
	v.SearchedSince = state.FirstTime.UTC()
	messages := streamread.Source{JS: m.JetStream(), Stream: m.Names.EventsStream(), Subject: m.Names.Prefix() + ".events.>", HeadersOnly: true, Opened: stream}
	var batch []VanishedEvent
	var lookupErr error
	err = messages.Between(ctx, 1, state.LastSeq+1, func(msg *streamread.Message) bool {
		var events []mesh.Event
		if events, lookupErr = eventsOf(ctx, stream, msg); lookupErr != nil {
			return false
		}
		for _, sent := range events {
			if e, own := ownEvent(sent, msg, sources); own {
				batch = append(batch, e)
				first = cmp.Or(first, e.seq)
			}
		}
		if len(batch) >= vanishedBatch {
			lookupErr = v.add(ctx, db, messages, batch, all)
			batch = nil
		}
		return lookupErr == nil
	})
	if err := cmp.Or(lookupErr, err); err != nil {
		return 0, err
	}
	if err := v.add(ctx, db, messages, batch, all); err != nil {
		return 0, err
	}
	return first, v.listRequests(ctx, db, all)
}

func lacksMessagesSince(state jetstream.StreamState, since time.Time) bool {
	keptSince := state.FirstTime
	if state.Msgs == 0 {
		keptSince = state.LastTime
	}
	return !since.IsZero() && state.FirstSeq > 1 && keptSince.After(since)
}

// selectUsedConsumers returns those of the consumers $1 to which the outbox has ever sent an event.
const selectUsedConsumers = `
select array(select c from unnest($1::text[]) c
	where (select o.consumer from {{schema}}.outbox o where o.consumer >= c order by o.consumer limit 1) = c
		or exists (select from {{schema}}.meta where purged_written ? c)
		or exists (select from {{schema}}.topic_subscriber s join {{schema}}.topic t using (event_type) where s.consumer = c and t.purged_until is not null))`

// addTrimmed notes that more events may have vanished, and who may have got them.
func (v *Vanished) addTrimmed(ctx context.Context, db database, all receivers) error {
	var used []string
	if err := db.QueryRow(ctx, selectUsedConsumers, []any{slices.Collect(maps.Keys(all))}, &used); err != nil {
		return fmt.Errorf("look up the outbox's consumers: %w", err)
	}
	v.Trimmed = len(used) > 0
	for _, consumer := range used {
		for _, r := range all[consumer] {
			if !r.dropsAllRepeats() {
				v.MayGetTwice = with(v.MayGetTwice, r.title())
			}
		}
	}
	return nil
}

// with adds a name to a sorted set.
func with(names []string, name string) []string {
	if i, found := slices.BinarySearch(names, name); !found {
		return slices.Insert(names, i, name)
	}
	return names
}

// eventsOf returns the events of a message that was read without its body. Only the body of a run names them all.
func eventsOf(ctx context.Context, stream jetstream.Stream, msg *streamread.Message) ([]mesh.Event, error) {
	if msg.Header.Get(cloudevent.HdrRun) == "" {
		return wire.EventsOf(msg.Header, nil), nil
	}
	whole, err := stream.GetMsg(ctx, msg.Seq)
	if errors.Is(err, jetstream.ErrMsgNotFound) { // trimmed meanwhile
		return wire.EventsOf(msg.Header, nil), nil
	}
	if err != nil {
		return nil, fmt.Errorf("read message %d: %w", msg.Seq, err)
	}
	events := wire.EventsOf(whole.Header, whole.Data)
	for i := range events {
		events[i].Payload = nil
	}
	return events, nil
}

func ownEvent(e mesh.Event, msg *streamread.Message, sources []string) (_ VanishedEvent, own bool) {
	original := taps.Original(&e)
	id := cmp.Or(e.Headers[mesh.PublishedIDHeader], original.ID)
	if !slices.Contains(sources, e.Source) || uuid.Validate(e.ID) != nil || uuid.Validate(id) != nil {
		return VanishedEvent{}, false
	}
	if flowstate.IsOwn(e.Type, nil) { // a reply or timer stands for nothing that an operator could enter again
		return VanishedEvent{}, false
	}
	return VanishedEvent{
		ID: id, EventID: original.ID, SentAt: msg.Time.UTC(), Type: e.Type, AggregateType: e.AggregateType, AggregateID: e.AggregateID, Key: original.IdempotencyKey, Consumer: e.Consumer,
		Tenant: tenant.Of(e.Headers), event: &e, seq: msg.Seq,
	}, true
}

func (e *VanishedEvent) isPublished() bool { return e.ID != e.EventID }

// add adds those of the events that have vanished.
func (v *Vanished) add(ctx context.Context, db database, messages streamread.Source, events []VanishedEvent, all receivers) error {
	var rowIDs, ids, consumers, types []string
	var times []time.Time
	var published []bool
	for _, e := range events {
		rowIDs = append(rowIDs, e.event.ID)
		ids = append(ids, e.ID)
		consumers = append(consumers, e.Consumer)
		types = append(types, e.Type)
		times = append(times, e.SentAt)
		published = append(published, e.isPublished())
	}
	var missing []int64
	if err := db.QueryRow(ctx, selectVanished, []any{rowIDs, ids, consumers, types, times, published}, &missing); err != nil {
		return fmt.Errorf("look up the rows of sent events: %w", err)
	}
	var gone []VanishedEvent
	for _, i := range missing {
		gone = append(gone, events[i])
	}
	if err := compareSuccessors(ctx, db, messages, gone); err != nil {
		return fmt.Errorf("look up the keys of vanished events: %w", err)
	}
	for _, e := range gone {
		if e.event.Headers[flowstate.HeaderKey] != "" {
			v.requests = append(v.requests, e)
		} else {
			v.list(e, all[e.Consumer])
		}
	}
	return nil
}

func (v *Vanished) list(e VanishedEvent, candidates []receiver) {
	for _, r := range candidates {
		if !r.gets(&e) {
			continue
		}
		if e.seq <= r.delivered {
			e.DeliveredTo = append(e.DeliveredTo, r.name)
		} else {
			e.WaitsFor = append(e.WaitsFor, r.name)
		}
		if r.mayLack(&e) {
			e.UncertainAt = append(e.UncertainAt, r.name)
		}
		if r.endpoint != nil {
			v.Endpoints[r.name] = r.endpoint.Name
		}
		switch {
		case e.event.Headers[flowstate.HeaderKey] != "":
			v.Participants = with(v.Participants, r.title())
		case e.Key == "" || r.dropsRepeats(e.Type):
		case e.WrittenAgain:
			v.GetTwice = with(v.GetTwice, r.title())
			v.unrecognised = v.unrecognised || !r.getsSameKey(&e)
		case e.KeyReusedBy != "":
			if r.endpoint == nil || r.endpoint.Owner { // other endpoints do not get the key
				v.MayDropNew = with(v.MayDropNew, r.title())
			}
		default:
			v.MayGetTwice = with(v.MayGetTwice, r.title())
		}
	}
	if e.WrittenAgain {
		v.WrittenAgain++
	} else {
		v.Count++
	}
	if e.KeyReusedBy != "" {
		v.KeysReused++
	}
	v.sent.Since = cmp.Or(v.sent.Since, e.SentAt)
	v.sent = v.sent.Including(&marks.Period{Since: e.SentAt, Until: e.SentAt})
	if len(v.Events) < MaxListed {
		e.event = nil
		v.Events = append(v.Events, e)
	}
}
