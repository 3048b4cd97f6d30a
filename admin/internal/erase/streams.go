package erase

import (
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/admin/internal/idempotency"
	"jetmesh/admin/notify"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/tenant"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// scan calls match for each message of a stream, and collects the steps. match returns nil to keep a message.
func (x *erasure) scan(ctx context.Context, source streamread.Source, match func(jetstream.Stream, *streamread.Message) func() error) (steps []func() error, err error) {
	source.JS = x.Mesh.JetStream()
	if source.Opened, err = x.Mesh.Open(ctx, source.Stream); err != nil {
		return nil, err
	}
	err = source.All(ctx, func(msg *streamread.Message) bool {
		if step := match(source.Opened, msg); step != nil {
			steps = append(steps, step)
		}
		return true
	})
	return steps, err
}

// deleteStep returns a step that overwrites a message on the server's disk. A message that is already gone counts as
// deleted.
func deleteStep(ctx context.Context, s jetstream.Stream, seq uint64) func() error {
	return func() error {
		err := s.SecureDeleteMsg(ctx, seq)
		if err != nil {
			if _, lookErr := s.GetMsg(ctx, seq); errors.Is(lookErr, jetstream.ErrMsgNotFound) {
				return nil
			}
		}
		return err
	}
}

// messages finds the aggregate's events in a stream.
func (x *erasure) messages(stream string) finder {
	hooks := hookstream.Of(x.Mesh.Names)
	return func(ctx context.Context) ([]func() error, error) {
		return x.scan(ctx, streamread.Source{Stream: stream, Subject: ">", HeadersOnly: true}, func(s jetstream.Stream, msg *streamread.Message) func() error {
			e, _ := mesh.ParseMessage(msg.Header, nil) // a malformed message may still name the aggregate
			// Other outboxes' tenants count too, or else each job of an erasure in all outboxes might see only one.
			if !x.isAggregate(e.AggregateType, e.AggregateID) || x.isOfOtherTenant(e.ID, tenantOf(e.Headers)) ||
				!x.belongsToAggregate(e.ID, e.Source, e.AggregateType, e.AggregateID) {
				return nil
			}
			x.addEvent(e.ID, e.Consumer)
			x.noteStored(e.ID, msg.Time)
			switch stream {
			case x.Mesh.Names.EventsStream():
				x.findAwaiting(&e, msg)
			case hooks.Queues():
				x.addUnfinished(e.ID, x.describe(hookstream.QueuePrefix+strings.TrimPrefix(msg.Subject, hooks.QueueSubject(""))))
			}
			return deleteStep(ctx, s, msg.Seq)
		})
	}
}

var anyUUID = regexp.MustCompile(`[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

func (x *erasure) containsID(data []byte) bool {
	return slices.ContainsFunc(anyUUID.FindAll(data, -1), func(id []byte) bool { return x.hasID(string(id)) })
}

// logEntries finds the entries of a log stream that contain the id of one of the aggregate's events or commands.
func (x *erasure) logEntries(stream string) finder {
	return func(ctx context.Context) ([]func() error, error) {
		return x.scan(ctx, streamread.Source{Stream: stream, Subject: ">"}, func(s jetstream.Stream, msg *streamread.Message) func() error {
			if !x.containsID(msg.Data) {
				return nil
			}
			return deleteStep(ctx, s, msg.Seq)
		})
	}
}

func (x *erasure) covers(n *notify.Notification) bool {
	return x.hasID(n.BusinessID) || x.belongsToAggregate(n.BusinessID, n.OutboxID, n.AggregateType, n.AggregateID)
}

// sentNotifications finds the aggregate's notifications in the notifications stream. They may outlive the rows that
// they refer to.
func (x *erasure) sentNotifications(ctx context.Context) ([]func() error, error) {
	return x.scan(ctx, streamread.Source{Stream: x.Mesh.Names.NotificationsStream(), Subject: ">"}, func(s jetstream.Stream, msg *streamread.Message) func() error {
		var n notify.Notification
		if !x.containsID(msg.Data) && (json.Unmarshal(msg.Data, &n) != nil || !x.covers(&n)) {
			return nil
		}
		return deleteStep(ctx, s, msg.Seq)
	})
}

// pendingNotifications finds error texts in the notifications and alerts that have not been sent yet.
func (x *erasure) pendingNotifications(ctx context.Context) (steps []func() error, err error) {
	return notify.ErasureSteps(ctx, x.Mesh, x.aggregateType, x.aggregateID, x.outbox.All(), x.covers)
}

func (x *erasure) commands(ctx context.Context) ([]func() error, error) {
	return x.scan(ctx, streamread.Source{Stream: kv.Stream(x.Mesh.Names.CommandsBucket()), Subject: ">"}, func(_ jetstream.Stream, msg *streamread.Message) func() error {
		var c command.Command
		if json.Unmarshal(msg.Data, &c) != nil || !x.isAggregate(c.AggregateType, c.AggregateID) {
			return nil
		}
		if x.isOfOtherTenant(c.ID, tenant.Of(c.Headers)) || !x.belongsToAggregate(c.ID, "", c.AggregateType, c.AggregateID) {
			return nil
		}
		id := c.ID
		x.recipients["data that executor "+c.Consumer+" has stored or sent on"] = true
		x.addEvent(id, "")
		if c.SettledAt.IsZero() {
			x.addUnfinished(id, "executor "+c.Consumer)
			x.noteStored(id, c.CreatedAt)
		}
		for source := range strings.FieldsSeq(c.Headers[wire.CommandOutboxes]) { // their rows have the payload too
			if x.spares(source) {
				x.otherOutboxes[source] = true
			}
		}
		if c.ContentType == mesh.ErasedContentType || c.Digest != "" {
			return nil
		}
		return func() error { return command.Commands{Mesh: x.Mesh}.Erase(ctx, id, x.By) }
	})
}

func (x *erasure) records(ctx context.Context) ([]func() error, error) {
	if x.Tenant != "" { // a record has no headers, and may outlive its row
		if _, err := x.messages(x.Mesh.Names.DeadStream())(ctx); err != nil {
			return nil, err
		}
	}
	return x.scan(ctx, streamread.Source{Stream: kv.Stream(x.Mesh.Names.FailuresBucket()), Subject: ">"}, func(_ jetstream.Stream, msg *streamread.Message) func() error {
		var r meshtype.Record
		if json.Unmarshal(msg.Data, &r) != nil || !x.belongsToAggregate(r.EventID, r.Source, r.AggregateType, r.AggregateID) {
			return nil
		}
		x.addEvent(r.EventID, r.Consumer)
		if !r.Closed() {
			x.addUnfinished(r.EventID, x.describe(r.Subscription))
		}
		if !eraseTexts(&r) && r.Closed() {
			return nil
		}
		return func() error { return x.eraseRecord(ctx, r.Subscription, r.EventID) }
	})
}

func eraseTexts(r *meshtype.Record) (had bool) {
	had = r.ErrorMessage+r.Reason+r.WaitReason+r.OnExhausted.Message != ""
	r.WaitReason = ""
	r.OnExhausted.Message = ""
	r.ErrorMessage = ""
	r.Reason = ""
	for i := range r.Attempts {
		had = had || r.Attempts[i].ErrorMessage != ""
		r.Attempts[i].ErrorMessage = ""
	}
	return had
}

// eraseRecord removes the error texts from a failure record. If the record is still open, it also skips the event,
// because a webhook endpoint has no row that could be skipped.
func (x *erasure) eraseRecord(ctx context.Context, subscription, id string) error {
	for range 10 {
		r, revision, err := engine.Of(x.Mesh).Ledger.Record(ctx, subscription, id)
		if r == nil {
			return err
		}
		eraseTexts(r)
		if r.Closed() {
			data, _ := json.Marshal(r) // cannot fail: r was just decoded from JSON
			_, err = engine.Documents{Mesh: x.Mesh, Bucket: x.Mesh.Names.FailuresBucket()}.Put(ctx, subscription+"."+id, data, revision, 0)
		} else {
			r.Generation++
			r.Status = meshtype.RecordSkipped
			r.Exhausted = false
			r.NextRetryAt = time.Time{}
			r.DecidedBy = x.By
			r.UpdatedAt = x.Mesh.Now()
			err = engine.Of(x.Mesh).Ledger.Decide(ctx, r, revision)
		}
		if !errors.Is(err, mesh.ErrConflict) {
			return err
		}
	}
	return mesh.ErrConflict
}

// responseHasAggregate reports whether a stored response contains a record of the aggregate. It matches by aggregate,
// because the record may be gone, as a cancelled scheduled event is.
func (x *erasure) responseHasAggregate(a *idempotency.Response) bool {
	type record struct{ AggregateType, AggregateID string }
	var body struct {
		record
		Record record
	}
	wanted := record{x.aggregateType, x.aggregateID}
	isSpared := func(id []byte) bool { return x.ofOtherTenants[string(id)] }
	return !x.spares(a.Outbox) && !slices.ContainsFunc(anyUUID.FindAll(a.Body, -1), isSpared) &&
		json.Unmarshal(a.Body, &body) == nil && (body.record == wanted || body.Record == wanted)
}

// storedResponses finds the responses that are stored for Idempotency-Keys. Only their bodies are erased, so a repeated
// request still does not run twice.
func (x *erasure) storedResponses(ctx context.Context) ([]func() error, error) {
	b := engine.Documents{Mesh: x.Mesh, Bucket: x.Mesh.Names.AdminBucket()}
	return x.scan(ctx, streamread.Source{Stream: b.Stream(), Subject: b.Subject("idem.*")}, func(_ jetstream.Stream, msg *streamread.Message) func() error {
		var a idempotency.Response
		if json.Unmarshal(msg.Data, &a) != nil || !x.containsID(a.Body) && !x.responseHasAggregate(&a) {
			return nil
		}
		a.Body = nil
		a.TooLarge = true
		key, revision := strings.TrimPrefix(msg.Subject, b.Subject("")), msg.Seq
		return func() error {
			data, _ := json.Marshal(a)
			_, err := b.Put(ctx, key, data, revision, idempotency.ResponseTTL)
			return err
		}
	})
}
