package ops

import (
	"bytes"
	"context"
	"encoding/json"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/rawjson"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

const skipEventsPermission = "outbox:event:skip"

// ReplaceEvent skips a failed or skipped event, and writes a copy with an edited payload.
func (s *Handlers) ReplaceEvent(ctx context.Context, r handler.In[client.ReplaceEventParams, client.EventEdit]) (handler.Out, error) {
	actor, b := access.ActorOf(ctx), r.Body
	if !actor.May(skipEventsPermission) {
		return handler.Out{}, access.Denied(skipEventsPermission)
	}
	payload, err := render.DecodePayload(b.Payload, b.PayloadBase64)
	switch {
	case err != nil:
		return handler.Out{}, err
	case len(payload) == 0:
		return handler.Out{}, &mesh.FieldError{Field: "payload", Reason: "is missing: give payload or payloadBase64"}
	case strings.TrimSpace(b.Reason) == "":
		return handler.Out{}, &mesh.FieldError{Field: "reason", Reason: "must say why the event is edited"}
	}
	original, _, err := operator.Schema(s.Schema).Get(ctx, s.DB, r.Id)
	if err != nil {
		return handler.Out{}, err
	}
	if access.CarriesCommands(original.Consumer) {
		return handler.Out{}, &operator.StateError{Op: operator.OpReplace, EventID: r.Id, Status: original.Status, Reason: "it carries a compensation command: skip it, and enqueue a new command"}
	}
	if b.ContentType == "" && isJSONDocument(payload) && !json.Valid(original.Payload) && !strings.HasPrefix(original.ContentType, "text/") {
		return handler.Out{}, &mesh.FieldError{Field: "contentType", Reason: "is missing: the new payload is JSON, but the event is " +
			original.ContentType + ". Send a payload in that format, or name the new content type"}
	}
	if payload, err = rawjson.Unmask(payload, original.Payload, s.HiddenFrom(access.ActorOf(ctx))); err != nil {
		return handler.Out{}, &mesh.FieldError{Field: "payload", Reason: err.Error()}
	}
	a := operator.Action{By: actor.Name, Reason: b.Reason, Match: func(version string) error { return handler.CheckMatch(r.Params.IfMatch, version) }}
	row, err := s.Operator.Replace(ctx, outbox.New(s.DB).WithSchema(s.Schema).Core(), r.Id, operator.Edit{Payload: payload, ContentType: b.ContentType, IdempotencyKey: b.IdempotencyKey}, a)
	if err != nil {
		return handler.Out{}, err
	}
	detail := EventDetailOf(eventOf(&row), &row)
	detail.MaxRetries = s.Failures.Retries(row.Consumer, row.MaxRetries)
	return handler.Out{Status: 201, ETag: handler.ETag(operator.Version(row, nil)), Body: detail}, nil
}

// isJSONDocument reports whether payload is a JSON object or array. Other short values may be JSON by chance.
func isJSONDocument(payload []byte) bool {
	return json.Valid(payload) && bytes.ContainsAny(bytes.TrimSpace(payload)[:1], "{[")
}
