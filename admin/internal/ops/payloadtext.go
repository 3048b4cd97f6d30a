package ops

import (
	"bytes"
	"context"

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
		return actor.MissingPermission(access.ViewEvents, e.Consumer) == "" && bytes.Contains(bytes.ToLower(redact.ShownPayload(e, hidden)), wanted)
	}
}
