package server

import (
	"bytes"
	"encoding/json"
	"net/http"
	"reflect"
	"strings"
	"unicode/utf8"

	"github.com/gofiber/fiber/v2"
	"github.com/google/uuid"

	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/problem"
	"jetmesh/admin/internal/rawjson"
	"jetmesh/admin/internal/redact"
	"jetmesh/internal/text/clip"
)

const (
	headerRequestID  = "X-Request-Id"
	headerReplayed   = "Idempotency-Replayed"
	headerAudit      = "Jetmesh-Audit"
	mediaTypeProblem = "application/problem+json"
)

// setCommonHeaders sets the security headers and a new request id, and returns the id.
func setCommonHeaders(c *fiber.Ctx) (requestID string) {
	requestID = uuid.NewString()
	for name, value := range map[string]string{
		headerRequestID: requestID, fiber.HeaderXContentTypeOptions: "nosniff", fiber.HeaderCacheControl: "no-store",
		fiber.HeaderContentSecurityPolicy: "default-src 'none'; frame-ancestors 'none'", fiber.HeaderXFrameOptions: "DENY",
		fiber.HeaderReferrerPolicy: "no-referrer", "Cross-Origin-Resource-Policy": "same-origin",
	} {
		c.Set(name, value)
	}
	return requestID
}

// write sends a handler's response, with hidden fields masked.
func (x *exchange) write(o handler.Out) error {
	c := x.c
	if e, ok := o.Body.(*export); ok {
		return e.send(c)
	}
	if o.Cookie != nil {
		x.setCookie(o.Cookie)
	}
	if o.ETag != "" {
		c.Set(fiber.HeaderETag, o.ETag)
	}
	if o.Location != "" {
		c.Location(o.Location)
	}
	if o.Status != 0 {
		c.Status(o.Status)
	}
	if len(x.s.deps.HiddenFrom(x.actor)) == 0 {
		return c.JSON(o.Body)
	}
	body := reflect.New(reflect.TypeOf(o.Body)) // an addressable copy, so that its fields can be changed
	body.Elem().Set(reflect.ValueOf(o.Body))
	x.s.hide(x.actor, body)
	return c.JSON(body.Interface())
}

// hide masks the fields that are hidden from an actor, in payloads and in texts that quote them.
func (s *Server) hide(actor access.Actor, v reflect.Value) {
	fields, hider := s.deps.HiddenFrom(actor), s.hider
	if len(fields) == 0 {
		return
	}
	if len(actor.HiddenFields) > 0 {
		hider = redact.NewTextHider(fields)
	}
	redact.Payloads(v, fields)
	hider.Response(v)
}

// fail sends an error response.
func (x *exchange) fail(p *problem.Problem) error {
	if rest, ok := strings.CutPrefix(p.Detail, "the token "); ok && x.actor.Person != nil && p.Code == problem.CodeDenied {
		p.Detail = "your account " + rest
	}
	return x.s.writeProblem(x.c, x.requestID, p)
}

func (s *Server) writeProblem(c *fiber.Ctx, requestID string, p *problem.Problem) error {
	switch {
	case p.Status == http.StatusInternalServerError:
		s.log.Error().AnErr("error", p.Cause).Str("request_id", requestID).Str("method", c.Method()).Str("path", clip.Text(c.Path(), 300)).Msg("a request failed")
	case p.Status >= 500:
		s.log.Debug().AnErr("error", p.Cause).Str("request_id", requestID).Str("code", p.Code).Msg("a request was not answered")
	}
	for name, value := range p.Headers {
		c.Set(name, value)
	}
	body := p.Problem
	body.RequestId = requestID
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	c.Set(fiber.HeaderContentType, mediaTypeProblem)
	return c.Status(p.Status).Send(text)
}

// handleError responds to requests that never reached serve, because they were too large or too slow.
func (s *Server) handleError(c *fiber.Ctx, err error) error {
	requestID := c.GetRespHeader(headerRequestID)
	if requestID == "" {
		requestID = setCommonHeaders(c)
	}
	return s.writeProblem(c, requestID, problem.Of(err))
}

// encodeResponse encodes a response as JSON, and keeps payloads byte for byte. Other raw JSON, such as an event type's
// example, may be invalid UTF-8, which it repairs.
func encodeResponse(v any) ([]byte, error) {
	body, err := rawjson.Marshal(v)
	return validUTF8(body), err
}

// validUTF8 replaces invalid bytes, as encoding/json does in strings.
func validUTF8(body []byte) []byte {
	if utf8.Valid(body) {
		return body
	}
	return bytes.ToValidUTF8(body, []byte(string(utf8.RuneError)))
}
