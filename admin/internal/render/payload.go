package render

import (
	"encoding/base64"
	"encoding/json"
	"mime"
	"strings"
	"unicode/utf8"

	"jetmesh/mesh"
)

// DecodePayload returns a request's payload, which is given either as raw JSON or in base64.
func DecodePayload(raw json.RawMessage, base64Text string) ([]byte, error) {
	switch {
	case len(raw) > 0 && base64Text != "":
		return nil, &mesh.FieldError{Field: "payloadBase64", Reason: "must not be given together with payload"}
	case base64Text == "":
		return raw, nil
	}
	payload, err := base64.StdEncoding.DecodeString(base64Text)
	if err != nil {
		return nil, &mesh.FieldError{Field: "payloadBase64", Reason: "is not base64"}
	}
	return payload, nil
}

// Payload returns a payload as raw JSON if it is valid JSON and valid UTF-8, and otherwise in base64. It checks UTF-8
// separately, because json.Valid does not.
func Payload(payload []byte, contentType string) (raw json.RawMessage, base64Text string) {
	media, _, _ := mime.ParseMediaType(contentType)
	switch {
	case len(payload) == 0:
		return nil, ""
	case (media == MediaTypeJSON || strings.HasSuffix(media, "+json")) && json.Valid(payload) && utf8.Valid(payload):
		return payload, ""
	}
	return nil, base64.StdEncoding.EncodeToString(payload)
}
