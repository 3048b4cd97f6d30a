package ops

import (
	"bytes"
	"context"
	"encoding/json"

	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/redact"
	"jetmesh/mesh"
)

// payloadMatcher returns the test of the filter payloadText, or nil without a text. It searches only what the caller
// would be shown, because its results would otherwise reveal a hidden value letter by letter.
func (s *Handlers) payloadMatcher(ctx context.Context, text string) func(*mesh.Event) bool {
	if text == "" {
		return nil
	}
	actor := access.ActorOf(ctx)
	hidden := s.HiddenFrom(actor)
	wanted := bytes.ToLower([]byte(text))
	return func(e *mesh.Event) bool {
		return actor.MissingPermission(access.ViewEvents, e.Consumer) == "" && hasText(redact.ShownPayload(e, hidden), wanted)
	}
}

// hasText looks for a text in lower case. It also looks inside the strings of JSON, since encoders write & or ü as escapes.
func hasText(payload, wanted []byte) bool {
	contains := func(text []byte) bool { return bytes.Contains(bytes.ToLower(text), wanted) }
	if contains(payload) {
		return true
	}
	if bytes.IndexByte(payload, '\\') < 0 {
		return false
	}
	tokens := json.NewDecoder(bytes.NewReader(payload))
	tokens.UseNumber()
	for {
		token, err := tokens.Token()
		if err != nil { // the end, or no JSON
			return false
		}
		if text, ok := token.(string); ok && contains([]byte(text)) {
			return true
		}
	}
}
