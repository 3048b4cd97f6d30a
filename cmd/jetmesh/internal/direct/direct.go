package direct

import (
	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/settings"
)

// Commands returns the top-level commands that connect to Postgres or NATS.
func Commands(s *settings.Settings) []*cobra.Command {
	return []*cobra.Command{
		newSetup(s), newMigrate(s), newOutbox(s), newSubs(s), newTopics(s), newTopology(s), newToken(s), newDoctor(s), newSupport(s), newErase(s), newRecover(s),
	}
}
