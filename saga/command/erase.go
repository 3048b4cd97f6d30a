package command

import (
	"context"
	"errors"
	"fmt"

	"jetmesh/internal/tenant"
	"jetmesh/mesh"
)

// Erase removes a command's payload, headers, error texts and reason. A command that is not settled is skipped, and its
// running handler is fenced. The key stays known, and the command cannot be replayed. To erase a whole aggregate use
// admin.Eraser.
func (c Commands) Erase(ctx context.Context, id, by string) error {
	s, k := store{c.Mesh}, lifetimes{c.ClaimTimeout, c.Retention}
	if err := k.normalize(); err != nil {
		return err
	}
	for range 10 {
		cmd, revision, err := s.get(ctx, id)
		if err != nil || cmd.Digest != "" { // a trimmed command has no content to erase
			return err
		}
		cmd.UpdatedAt = now(c.Mesh)
		if !cmd.settled() {
			cmd.setPending()
			if cmd, err = cmd.decide(opSkip, Action{By: by}, cmd.UpdatedAt, k); err != nil {
				return err
			}
		}
		cmd.Payload = []byte{}
		cmd.ContentType = mesh.ErasedContentType
		cmd.Headers = tenant.Only(cmd.Headers)
		cmd.TraceState = ""
		cmd.ErrorMessage = ""
		cmd.Reason = ""
		for i := range cmd.Attempts {
			cmd.Attempts[i].ErrorMessage = ""
		}
		if _, err := s.put(ctx, cmd, revision); !errors.Is(err, ErrConflict) {
			return err
		}
	}
	return fmt.Errorf("command: erase command %s: %w", id, ErrConflict)
}
