package main

import (
	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/settings"
)

// directCommands returns the top-level commands that connect to Postgres or NATS.
func directCommands(s *settings.Settings) []*cobra.Command {
	return []*cobra.Command{
		newMigrate(s), newOutbox(s), newSubs(s), newTopology(s), newToken(s), newDoctor(s), newSupport(s), newErase(s),
	}
}
