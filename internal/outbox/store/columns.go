package store

import (
	"encoding/json"
	"fmt"
	"strings"
	"unicode/utf8"

	"jetmesh/mesh"
)

// KeepSeq is an SQL expression. The rows that its transaction inserts afterwards take no new seq at commit.
const KeepSeq = `set_config('jetmesh.keep_seq', 'on', true)`

const WrittenColumns = `id, consumer, event_type, aggregate_type, aggregate_id, idempotency_key, payload, content_type, headers, trace_id, max_retries, occurred_at`

// DueTime is the time of a scheduled event that is due. The default is not stored earlier, because not_before can change.
// No event is due before it is written.
const DueTime = `coalesce(occurred_at, greatest(not_before, created_at))`

// DueColumns are the [WrittenColumns] of a scheduled event that is due.
var DueColumns = strings.Replace(WrittenColumns, "occurred_at", DueTime, 1)

// SetMaxRetries sets an event's MaxRetries from column max_retries, which is null if the subscription's limit applies.
func SetMaxRetries(e *mesh.Event, column *int) {
	switch {
	case column == nil:
		e.MaxRetries = 0
	case *column == 0:
		e.MaxRetries = mesh.NoRetries
	default:
		e.MaxRetries = *column
	}
}

func MaxRetriesColumn(e *mesh.Event) *int {
	if e.MaxRetries == 0 {
		return nil
	}
	n := max(e.MaxRetries, 0)
	return &n
}

// The column headers holds the event's headers and its W3C trace context.
const traceParentKey, traceStateKey = "traceparent", "tracestate"

func HeadersColumn(e *mesh.Event) (string, error) {
	if len(e.Headers) == 0 && e.TraceParent == "" {
		if e.TraceState == "" {
			return "{}", nil
		}
		if !strings.ContainsAny(e.TraceState, `"\`) { // a valid TraceState is printable ASCII
			return `{"` + traceStateKey + `":"` + e.TraceState + `"}`, nil
		}
	}
	all := make(map[string]string, len(e.Headers)+2)
	for k, v := range e.Headers {
		all[k] = v
	}
	if e.TraceParent != "" {
		all[traceParentKey] = e.TraceParent
	}
	if e.TraceState != "" {
		all[traceStateKey] = e.TraceState
	}
	data, err := json.Marshal(all)
	if err != nil {
		return "", fmt.Errorf("outbox: encode headers of event %s: %w", e.ID, err)
	}
	return string(data), nil
}

func SetHeaders(e *mesh.Event, column []byte) error {
	if len(column) <= len("{}") {
		return nil
	}
	if setPlainHeaders(e, string(column)) {
		return nil
	}
	if json.Unmarshal(column, &e.Headers) != nil {
		// Another program wrote a value that is not a string: use its JSON text.
		var values map[string]json.RawMessage
		if err := json.Unmarshal(column, &values); err != nil {
			return fmt.Errorf("outbox: decode headers of event %s: %w", e.ID, err)
		}
		e.Headers = make(map[string]string, len(values))
		for key, raw := range values {
			var text string
			if json.Unmarshal(raw, &text) != nil {
				text = string(raw)
			}
			e.Headers[key] = text
		}
	}
	e.TraceParent = e.Headers[traceParentKey]
	e.TraceState = e.Headers[traceStateKey]
	delete(e.Headers, traceParentKey)
	delete(e.Headers, traceStateKey)
	if len(e.Headers) == 0 {
		e.Headers = nil
	}
	return nil
}

// setPlainHeaders parses the text of a jsonb object that has only strings and no escapes, as most copies of published
// events and most events with a cause do. json.Unmarshal would take a tenth of the relay's CPU time for it.
func setPlainHeaders(e *mesh.Event, text string) bool {
	text, more := strings.CutPrefix(text, `{"`)
	if !more || strings.Contains(text, `\`) || !utf8.ValidString(text) {
		return false
	}
	var headers map[string]string
	var parent, state string
	for more {
		name, rest, _ := strings.Cut(text, `"`)
		rest, isString := strings.CutPrefix(rest, `: "`)
		value, rest, _ := strings.Cut(rest, `"`)
		text, more = strings.CutPrefix(rest, `, "`)
		if !isString || !more && rest != "}" {
			return false
		}
		switch {
		case name == traceParentKey:
			parent = value
		case name == traceStateKey:
			state = value
		case headers == nil:
			headers = map[string]string{name: value}
		default:
			headers[name] = value
		}
	}
	e.Headers = headers
	e.TraceParent = parent
	e.TraceState = state
	return true
}
