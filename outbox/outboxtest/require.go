package outboxtest

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Event reads an event and its failed attempts.
func (e *Env) Event(id string) (outbox.Row, []outbox.Attempt) {
	e.tb.Helper()
	row, attempts, err := e.Schema.Get(e.tb.Context(), e.Pool, id)
	e.check("read an event", err)
	return row, attempts
}

// Events reads the events that match, oldest first, with their payloads. A tap's copy matches only a filter that names its consumer.
func (e *Env) Events(f outbox.Filter) []outbox.Row {
	e.tb.Helper()
	rows := e.list(f)
	for i := range rows {
		rows[i], _ = e.Event(rows[i].ID)
	}
	return slices.DeleteFunc(rows, func(row outbox.Row) bool { return f.Consumer == "" && taps.Original(&row.Event) != &row.Event })
}

// RequireEvent fails the test unless exactly one event matches, and returns it.
func (e *Env) RequireEvent(f outbox.Filter) outbox.Row {
	e.tb.Helper()
	return e.RequireEvents(1, f)[0]
}

// RequireEvents fails the test unless exactly n events match, and returns them oldest first.
func (e *Env) RequireEvents(n int, f outbox.Filter) []outbox.Row {
	e.tb.Helper()
	rows := e.Events(f)
	if len(rows) != n {
		e.tb.Fatalf("outboxtest: %d events match {%s}, want %d\n%s", len(rows), setFields(f), n, e.listing())
	}
	return rows
}

// RequireHandled fails the test unless the event's handler has succeeded.
func (e *Env) RequireHandled(id string) outbox.Row {
	e.tb.Helper()
	row, _ := e.Event(id)
	if row.Status != outbox.StatusDispatched {
		e.tb.Fatalf("outboxtest: want a handled event, got %s", describe(row))
	}
	return row
}

// RequireExhausted fails the test unless the event is exhausted, with text in its last error's code or message.
func (e *Env) RequireExhausted(id, text string) outbox.Row {
	e.tb.Helper()
	row, _ := e.Event(id)
	if row.Status != outbox.StatusFailed || row.NextRetryAt != nil || !strings.Contains(row.ErrorCode+": "+row.ErrorMessage, text) {
		e.tb.Fatalf("outboxtest: want an exhausted event with %q, got %s", text, describe(row))
	}
	return row
}

// RequireDeadLetters fails the test unless a subscription has exactly n dead letters, and returns them.
func (e *Env) RequireDeadLetters(n int, subscription string) (letters []meshtype.DeadLetter) {
	e.tb.Helper()
	if !slices.ContainsFunc(e.durables(), func(d meshtype.Durable) bool { return d.Subscription == subscription }) {
		e.tb.Fatalf("outboxtest: no subscriber is named %q: call Handle and Settle first", subscription)
	}
	var shown string
	e.check("read dead letters", engine.Of(e.Mesh).DeadLetters.EachDeadLetter(e.tb.Context(), meshtype.DeadFilter{Subscription: subscription}, func(d meshtype.DeadLetter) error {
		letters = append(letters, d)
		if len(letters) <= 20 {
			shown += fmt.Sprintf("\n  %s (%s %s): %s: %s", d.Type, d.AggregateType, d.AggregateID, d.ErrorCode, d.ErrorMessage)
		}
		return nil
	}))
	if len(letters) != n {
		e.tb.Fatalf("outboxtest: %s has %d dead letters, want %d%s", subscription, len(letters), n, shown)
	}
	return letters
}

// Payload decodes an event's JSON. For a topic with a codec, use [Decode].
func Payload[T any](e *Env, row outbox.Row) (data T) {
	e.tb.Helper()
	e.check("decode the payload of "+row.Type, json.Unmarshal(row.Payload, &data))
	return data
}

// Decode decodes an event's payload with the topic's codec.
func Decode[T any](e *Env, topic mesh.Topic[T], row outbox.Row) T {
	e.tb.Helper()
	data, err := topic.Decode(row.Event)
	e.check("decode the payload of "+row.Type, err)
	return data
}

func (e *Env) list(f outbox.Filter) (rows []outbox.Row) {
	e.tb.Helper()
	for cursor := ""; ; {
		page, err := e.Schema.List(e.tb.Context(), e.Pool, f, outbox.MaxLimit, cursor)
		e.check("list events", err)
		rows = append(rows, page.Items...)
		cursor = page.NextCursor
		if cursor == "" {
			slices.Reverse(rows)
			return rows
		}
	}
}

// listing formats up to 20 events for a failure message. If there are more, it leaves out the handled ones.
func (e *Env) listing() string {
	const maxLines = 20
	rows := e.list(outbox.Filter{})
	lines := []string{fmt.Sprintf("events in the outbox: %d", len(rows))}
	if len(rows) > maxLines {
		rows = slices.DeleteFunc(rows, func(r outbox.Row) bool { return r.Status == outbox.StatusDispatched })
	}
	for _, row := range rows[:min(len(rows), maxLines)] {
		lines = append(lines, describe(row))
	}
	return strings.Join(lines, "\n  ")
}

func describe(r outbox.Row) string {
	state := r.Status
	switch {
	case r.Status == outbox.StatusDispatched:
		state = "handled"
	case r.Status == outbox.StatusFailed && r.NextRetryAt == nil:
		state = "exhausted"
	}
	text := fmt.Sprintf("%s for %s (%s %s): %s", r.Type, r.Consumer, r.AggregateType, r.AggregateID, state)
	if r.Status == outbox.StatusFailed {
		text += fmt.Sprintf(" at attempt %d with %s: %s", r.Attempt, r.ErrorCode, r.ErrorMessage)
	}
	if r.Held {
		text += "; it is held behind event " + r.HeldBy + " of its aggregate"
	}
	if r.NextRetryAt != nil {
		text += "; a retry is planned"
	}
	return text
}

func setFields(f outbox.Filter) string {
	var set []string
	for field, value := range reflect.ValueOf(f).Fields() {
		if !value.IsZero() {
			set = append(set, fmt.Sprintf("%s: %v", field.Name, value))
		}
	}
	return strings.Join(set, ", ")
}
