package remote

import (
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
)

func newRelays(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "relays", Short: "Show the outbox's relay, its lease and the backlog", Args: settings.CheckArgs(cobra.NoArgs)}
	AddAPIFlags(s, cmd)
	return withAPI(s, cmd, func(c *adminCall, _ []string) error {
		return printOne(c, c.ListRelays, func(t *operate.Table, a operate.Answer[client.RelayList]) {
			t.Header("OUTBOX", "STATE", "PENDING", "OLDEST UNPUBLISHED", "OLDEST UNSETTLED", "RELAY", "EPOCH", "LEASE LEFT")
			t.Piped("OUTBOX", "RELAY", "EPOCH", "LEASE LEFT", "STATE", "PENDING", "OLDEST UNPUBLISHED", "OLDEST UNSETTLED")
			for _, r := range a.Value.Items {
				state, pending := "works", operate.Number(r.Pending)
				switch {
				case r.LeaseHolder == "":
					state = "no active relay"
				case r.Asleep:
					state = "asleep"
				}
				if r.PendingIsEstimated {
					pending = "about " + pending
				}
				t.Row(r.Source, state, pending, formatSeconds(r.OldestUnpublishedSeconds), formatSeconds(r.OldestUnsettledSeconds), r.LeaseHolder, r.LeaseEpoch, formatSeconds(r.LeaseLeftSeconds))
			}
		})
	})
}

// formatSeconds formats seconds as a rounded duration, or as "" if s is not positive.
func formatSeconds(s float32) string {
	if s <= 0 {
		return ""
	}
	d := time.Duration(float64(s) * float64(time.Second))
	if d < time.Second {
		return d.Round(time.Millisecond).String()
	}
	return d.Round(time.Second).String()
}
