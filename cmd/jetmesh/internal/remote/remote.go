package remote

import (
	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/settings"
)

// Commands returns the top-level commands that call the admin API.
func Commands(s *settings.Settings) []*cobra.Command {
	return []*cobra.Command{
		newOverview(s), newMap(s), newContracts(s), newEvents(s), newPublished(s), newScheduled(s), newRecurring(s), newCommands(s), newDead(s), newSagas(s), newRelays(s),
		newAudit(s), newJobs(s), newTrace(s), newRules(s), newWebhooks(s),
	}
}
