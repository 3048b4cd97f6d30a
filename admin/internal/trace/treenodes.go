package trace

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/message/lineage"
	"jetmesh/internal/operator/published"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/text/clip"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// maxErrorText bounds the error of a step.
const maxErrorText = 300

// nodes converts the records to steps. An event's copies become its handlers.
func (c *collector) nodes() (nodes []client.TraceNode) {
	if _, fresh := c.s.Failures.Of(""); len(c.written) > 0 && fresh.Stale {
		c.markIncomplete("the latest failures of webhook endpoints")
	}
	originals := map[string]string{} // by copy; an erased copy has lost the header that names its published event
	for _, e := range c.log {
		for _, s := range e.Subscribers {
			originals[s.CopyID] = e.ID
		}
	}
	for _, r := range c.written {
		_, made := c.commands[r.ID] // a command replaces the event that carried it
		if !made && (!handler.IsRouted(&r) || c.matches[r.ID]) {
			first := c.firstOriginal(r)
			nodes = append(nodes, c.rowNodes(&r, &first, cmp.Or(published.IDOf(&first.Event), originals[first.ID]))...)
		}
	}
	for _, e := range c.log {
		nodes = append(nodes, c.publishedNodes(&e)...)
	}
	for _, cmd := range c.commands {
		nodes = append(nodes, c.commandNodes(&cmd)...)
	}
	return nodes
}

// firstOriginal follows a tap's copy back to the row that is no such copy, or whose original was not found.
func (c *collector) firstOriginal(r store.Row) store.Row {
	for {
		original, found := c.written[handler.OriginalID(&r.Event)]
		if !found || original.Seq >= r.Seq { // a writer in SQL can store any header
			return r
		}
		r = original
	}
}

func (c *collector) eventNode(e *mesh.Event, at time.Time) client.TraceNode {
	n := client.TraceNode{Id: e.ID, RecordId: e.ID, Kind: client.TraceNodeEvent, Name: e.Type, TraceId: e.TraceID, At: at.UTC(),
		AggregateType: e.AggregateType, AggregateId: e.AggregateID, Published: e.Consumer == "", Matches: c.matches[e.ID], Own: c.own[e.ID]}
	// A writer in SQL can store any text as the cause.
	cause, _ := lineage.Split(e.TraceState)
	if id, err := uuid.Parse(cause.ID); err == nil {
		cause.ID = id.String()
		if !bounds.ValidName(cause.Tap, 128) {
			cause.Tap = ""
		}
		n.Parent = handlerNodeID(cause)
	}
	return n
}

// handlerNode returns a step below an event. id is the event's or that of its copy.
func handlerNode(event *client.TraceNode, id, name, state string) client.TraceNode {
	return client.TraceNode{Id: handlerNodeID(lineage.Cause{ID: id}), RecordId: id, Parent: event.Id, Kind: client.TraceNodeHandler, Name: name,
		TraceId: event.TraceId, State: state, OfCommand: event.OfCommand}
}

// ran sets a handler's times from its last attempt. The clocks of two hosts may put the start before the write.
func ran(handler *client.TraceNode, written, started time.Time, took time.Duration) {
	handler.At = started.UTC()
	handler.WaitedMs = render.Millis(max(started.Sub(written), 0))
	handler.TookMs = render.Millis(took)
}

func (c *collector) waits(handler *client.TraceNode, written time.Time) {
	handler.WaitedMs = render.Millis(max(c.s.Now().Sub(written), 0))
}

// rowNodes returns an event and its handlers. Of a copy whose original was found, it returns only the handlers. first is
// the row's [collector.firstOriginal].
func (c *collector) rowNodes(r, first *store.Row, publishedID string) (nodes []client.TraceNode) {
	event := c.eventNode(taps.Original(&first.Event), first.CreatedAt)
	event.RecordId = first.ID // the copies stand in for an original that is purged
	if r.Status == outbox.StatusScheduled {
		event.State = outbox.StatusScheduled
		event.NotBefore = r.NotBefore.UTC()
		if event.Published {
			return []client.TraceNode{event}
		}
		return []client.TraceNode{event, handlerNode(&event, r.ID, r.Consumer, outbox.StatusScheduled)}
	}
	if original, found := c.log[publishedID]; found {
		event = c.eventNode(&original.Event, original.CreatedAt)
	} else if _, isCommand := c.commands[event.Id]; first.ID == r.ID && !isCommand {
		nodes = append(nodes, event)
	}
	owner := handlerNode(&event, r.ID, r.Consumer, stateOfEvent(r, ""))
	owner.Failures = r.RetryCount
	owner.Matches = event.Id != r.ID && c.matches[r.ID]
	owner.Own = c.own[r.ID]
	switch {
	case r.StartedAt != nil && r.Attempt > 0:
		ran(&owner, event.At, *r.StartedAt, r.Duration)
	case r.SettledAt == nil:
		c.waits(&owner, event.At)
	}
	if r.Status == outbox.StatusFailed {
		owner.ErrorCode = r.ErrorCode
		owner.Error = clip.Text(r.ErrorMessage, maxErrorText)
	}
	nodes = append(nodes, owner)
	records, _ := c.s.Failures.Of(r.ID)
	for i := range records {
		if rec := &records[i]; c.s.Failures.IsQueue(rec.Subscription) {
			endpoint := handlerNode(&event, r.ID, cmp.Or(c.endpoints[rec.Subscription], rec.Subscription), stateOfStatus(rec.Status, rec.Exhausted))
			endpoint.Id = handlerNodeID(lineage.Cause{ID: r.ID, Tap: rec.Subscription})
			endpoint.Tap = true
			endpoint.Failures = rec.RetryCount
			if rec.Status == meshtype.RecordFailed {
				endpoint.ErrorCode = rec.ErrorCode
				endpoint.Error = clip.Text(rec.ErrorMessage, maxErrorText)
			}
			if n := len(rec.Attempts); n > 0 {
				ran(&endpoint, event.At, rec.Attempts[n-1].StartedAt, rec.Attempts[n-1].Duration)
			}
			nodes = append(nodes, endpoint)
			nodes = append(nodes, functionNodes(&endpoint, event.At, rec)...)
		} else {
			nodes = append(nodes, functionNodes(&owner, event.At, rec)...)
		}
	}
	return nodes
}

// publishedNodes returns a published event, and those of its subscribers whose copies were not found.
func (c *collector) publishedNodes(e *published.Event) []client.TraceNode {
	event := c.eventNode(&e.Event, e.CreatedAt)
	subscribers := slices.DeleteFunc(slices.Clone(e.Subscribers), func(s published.Status) bool { return s.State == published.BeforeStart })
	if len(subscribers) == 0 {
		event.State = "no subscribers"
	}
	if e.Position == 0 {
		event.State = string(published.NotCopied)
	}
	nodes := []client.TraceNode{event}
	for _, s := range subscribers {
		if _, found := c.written[s.CopyID]; found {
			continue
		}
		if len(nodes) > maxSubscribers {
			c.markIncomplete(fmt.Sprintf("subscribers beyond %d for each published event", maxSubscribers))
			break
		}
		handler := handlerNode(&event, cmp.Or(s.CopyID, render.FirstCopyID(uuid.MustParse(e.ID), s.Consumer)), s.Consumer, string(s.State))
		handler.RecordId = s.CopyID
		handler.Failures = s.RetryCount
		if s.State == published.NotCopied || s.CopyStatus == outbox.StatusPending || s.CopyStatus == outbox.StatusDispatching {
			c.waits(&handler, event.At)
		}
		nodes = append(nodes, handler)
	}
	return nodes
}

func (c *collector) commandNodes(cmd *command.Command) []client.TraceNode {
	event := c.eventNode(&mesh.Event{ID: cmd.ID, Consumer: cmd.Consumer, Type: cmd.Type, AggregateType: cmd.AggregateType,
		AggregateID: cmd.AggregateID, TraceID: cmd.TraceID, TraceState: cmd.TraceState}, cmd.CreatedAt)
	event.Kind = client.TraceNodeCommand
	event.OfCommand = true
	handler := handlerNode(&event, cmd.ID, cmd.Consumer, stateOfStatus(cmd.Status, cmd.Exhausted))
	handler.Failures = cmd.RetryCount
	switch cmd.Status {
	case command.StatusSucceeded:
		handler.State = "handled"
	case command.StatusRunning:
		handler.State = "in flight"
	case command.StatusFailed:
		handler.ErrorCode = cmd.ErrorCode
		handler.Error = clip.Text(c.hidden.Text(cmd.ErrorMessage), maxErrorText)
	}
	if n := len(cmd.Attempts); n > 0 {
		ran(&handler, event.At, cmd.Attempts[n-1].StartedAt, cmd.Attempts[n-1].Duration)
	} else if cmd.SettledAt.IsZero() {
		c.waits(&handler, event.At)
	}
	return []client.TraceNode{event, handler}
}
