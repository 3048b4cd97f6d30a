package remote

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/text/quantity"
	"jetmesh/mesh"
)

// recordContent is the payload and headers of an event, command or dead letter.
type recordContent struct {
	contentType string
	headers     map[string]string
	payload     json.RawMessage
	base64      string
	hidden      bool
}

func (p recordContent) show(t *operate.Table) {
	t.Field("content type", p.contentType)
	for _, name := range slices.Sorted(maps.Keys(p.headers)) {
		t.Field("header", name+": "+p.headers[name])
	}
	switch {
	case p.hidden:
		t.Field("payload", "hidden: it is not JSON, so it cannot be searched for hidden fields")
	case len(p.payload) > 0:
		t.Field("payload", string(p.payload))
	case p.base64 != "":
		if raw, err := base64.StdEncoding.DecodeString(p.base64); err == nil {
			t.Field("payload", fmt.Sprintf("%s, %q", quantity.Grouped(len(raw), "byte"), raw))
			t.Field("not decoded", "jetmesh decodes only JSON in UTF-8; -o json has the bytes in payloadBase64")
		}
	}
}

// shownStacks are the stacks that a terminal has got for one record.
type shownStacks map[string]bool

// show gives a terminal each stack once, in its own lines. A pipe gets it as one field.
func (shown shownStacks) show(t *operate.Table, stack string) {
	t.Field("stack", operate.DualText{Piped: stack})
	if shown[stack] {
		return
	}
	shown[stack] = true
	name := "stack"
	for line := range strings.SplitSeq(stack, "\n") {
		t.Field(name, operate.DualText{Terminal: strings.ReplaceAll(line, "\t", "  ")})
		name = ""
	}
}

func showAttempts(t *operate.Table, name string, attempts []client.Attempt, stacks shownStacks) {
	for _, a := range attempts {
		if a.OmittedBefore > 0 {
			t.Field("left out", quantity.Of(a.OmittedBefore, "failed attempt"))
		}
		text := fmt.Sprintf("%d", a.Attempt)
		if a.Generation > 0 {
			text = fmt.Sprintf("%d of generation %d", a.Attempt, a.Generation)
		}
		if !a.StartedAt.IsZero() {
			text += ", " + operate.PreciseTime(a.StartedAt)
		}
		if a.DurationMs > 0 {
			text += ", took " + time.Duration(float64(a.DurationMs)*float64(time.Millisecond)).Round(10*time.Microsecond).String()
		}
		if a.Instance != "" {
			text += ", at " + a.Instance
		}
		t.Field(name, strings.Join(slices.DeleteFunc([]string{text, a.Outcome, errorText(a.ErrorCode, a.ErrorMessage)}, func(s string) bool { return s == "" }), ", "))
	}
	if n := len(attempts); n > 0 {
		stacks.show(t, attempts[n-1].Stack) // set only if the handler panicked
	}
}

// showWithheld names the permission that the token lacks, if the server withheld the payload.
func showWithheld(t *operate.Table, permission string) {
	if permission != "" {
		t.Field("withheld", "payload, headers, errors and attempts: the token lacks "+permission)
	}
}

func showEvent(t *operate.Table, a operate.Answer[client.EventDetail]) {
	e := a.Value
	t.Field("id", e.Id)
	t.Field("outbox", e.Outbox)
	t.Field("etag", a.ETag)
	t.Field("consumer", e.Consumer)
	t.Field("type", e.EventType)
	t.Field("aggregate", aggregateName(e.AggregateType, e.AggregateId))
	t.Field("key", e.IdempotencyKey)
	t.Field("trace", e.TraceId)
	t.Field("status", eventStateCell(e.State, e.Status))
	t.Field("why", operate.DualText{Terminal: e.WaitReason.Text})
	t.Field("running", operate.DualText{Terminal: runningText(e.Running)})
	if e.State == client.EventScheduled {
		t.Field("due", operate.DualText{Terminal: operate.Time(e.NotBefore)})
	}
	t.Field("retries", countOfLimit(e.RetryCount, " of ", e.MaxRetries))
	t.Field("next retry", e.NextRetryAt)
	t.Field("error", e.ErrorCode)
	t.Field("message", e.ErrorMessage)
	t.Field("locked by", e.LockedBy)
	t.Field("locked at", e.LockedAt)
	t.Field("duplicate of", e.DuplicateOf)
	t.Field("replaced by", e.ReplacedBy)
	t.Field("marked by", e.MarkedBy)
	t.Field("replaces", e.Replaces)
	t.Field("copy of", e.PublishedId)
	if e.Unowned && e.ContentType == mesh.ErasedContentType {
		t.Field("unowned", "only taps have received it; it was erased, so no owner gets it")
	} else if e.Unowned {
		t.Field("unowned", "only taps have received it; an owner that starts within its retention gets it")
	}
	if !e.WrittenAt.IsZero() {
		t.Field("published", operate.DualText{Terminal: operate.Time(e.WrittenAt)})
	}
	t.Field("created", e.CreatedAt)
	t.Field("updated", e.UpdatedAt)
	t.Field(t.Text(operate.DualText{Terminal: "sent", Piped: "published"}), e.PublishedAt)
	t.Field("settled", e.SettledAt)
	showWithheld(t, e.Withheld)
	recordContent{e.ContentType, e.Headers, e.Payload, e.PayloadBase64, e.PayloadHidden}.show(t)
	stacks := shownStacks{}
	showAttempts(t, "attempt", e.Attempts, stacks)
	for _, r := range e.Records {
		name, state := t.Subscription(r.Subscription), t.Text(stateCell(r.Status, r.NextRetryAt))
		text := fmt.Sprintf("%s: %s, generation %d, failed %s times", name, state, r.Generation, countOfLimit(r.RetryCount, " of ", r.MaxRetries))
		if r.Exhausted && state != "exhausted" {
			text += ", exhausted"
		}
		if !r.NextRetryAt.IsZero() {
			text += ", next attempt " + operate.Time(r.NextRetryAt)
		}
		if r.ErrorCode != "" {
			text += ", " + errorText(r.ErrorCode, r.ErrorMessage)
		}
		if r.DecidedBy != "" {
			text += ", decided by " + r.DecidedBy
		}
		if r.Reason != "" {
			text += " because: " + r.Reason
		}
		t.Field("at subscription", text)
		showAttempts(t, name+"'s attempt", r.Attempts, stacks)
	}
	for _, seq := range e.DeadLetters {
		t.Field("dead letter", seq)
	}
}

func showCommand(t *operate.Table, a operate.Answer[client.CommandDetail]) {
	e := a.Value
	t.Field("id", e.Id)
	t.Field("etag", a.ETag)
	t.Field("consumer", e.Consumer)
	t.Field("type", e.CommandType)
	t.Field("aggregate", aggregateName(e.AggregateType, e.AggregateId))
	t.Field("key", e.IdempotencyKey)
	t.Field("trace", e.TraceId)
	t.Field("status", stateCell(e.Status, e.NextRetryAt))
	t.Field("retries", countOfLimit(e.RetryCount, " of ", e.MaxRetries))
	t.Field("not before", e.NotBefore)
	t.Field("next retry", e.NextRetryAt)
	t.Field("error", e.ErrorCode)
	t.Field("message", e.ErrorMessage)
	t.Field("locked by", e.LockedBy)
	t.Field("locked at", e.LockedAt)
	t.Field("lease until", e.LeaseUntil)
	t.Field("marked by", e.MarkedBy)
	t.Field("decided by", e.DecidedBy)
	t.Field("reason", e.Reason)
	t.Field("created", e.CreatedAt)
	t.Field("updated", e.UpdatedAt)
	t.Field("settled", e.SettledAt)
	showWithheld(t, e.Withheld)
	if e.Trimmed {
		t.Field("dropped", "everything else, because the commands bucket was half full")
	}
	recordContent{e.ContentType, e.Headers, e.Payload, e.PayloadBase64, e.PayloadHidden}.show(t)
	showAttempts(t, "attempt", e.Attempts, shownStacks{})
}

func showDeadLetter(t *operate.Table, a operate.Answer[client.DeadLetter]) {
	d := a.Value
	t.Field("seq", d.Seq)
	t.Field("event", d.EventId)
	t.Field("outbox", d.Outbox)
	t.Field("subscription", operate.Subscription(d.Subscription))
	consumer := operate.DualText{Piped: d.Consumer}
	if d.Consumer != d.Subscription {
		consumer.Terminal = d.Consumer
	}
	t.Field(t.Text(operate.DualText{Terminal: "written for", Piped: "consumer"}), consumer)
	t.Field("type", d.EventType)
	t.Field("aggregate", aggregateName(d.AggregateType, d.AggregateId))
	t.Field("key", d.IdempotencyKey)
	t.Field("trace", d.TraceId)
	t.Field("retries", d.RetryCount)
	t.Field("error", d.ErrorCode)
	t.Field("message", d.ErrorMessage)
	t.Field("died", d.DiedAt)
	showWithheld(t, d.Withheld)
	recordContent{d.ContentType, d.Headers, d.Payload, d.PayloadBase64, d.PayloadHidden}.show(t)
	showAttempts(t, "attempt", d.Attempts, shownStacks{})
}
