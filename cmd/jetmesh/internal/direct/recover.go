package direct

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/outbox"
)

func newRecover(s *settings.Settings) *cobra.Command {
	var store storeRecovery
	var yes, dryRun, accept bool
	cmd := &cobra.Command{Use: "recover", Short: "Repair the mesh after the loss of a NATS store", Args: settings.CheckArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return withOperator(s, cmd, func(ctx context.Context, op outbox.Operator) error {
				if accept && !dryRun {
					declined, err := declineReplays(ctx, op.Mesh)
					fmt.Fprintf(cmd.OutOrStdout(), "declined %d replays\n", declined)
					return err
				}
				st, err := store.inspect(ctx, cmd, s, op)
				if err == nil && st.needsRepair() && !dryRun {
					if !yes {
						if err := confirm(cmd, "Create the streams, and restore the entries?"); err != nil {
							return err
						}
					}
					st, err = store.repair(ctx, cmd, s, op)
				}
				if err != nil {
					return err
				}
				if err := settings.PrintJSON(cmd.OutOrStdout(), st); err != nil {
					return err
				}
				if !dryRun && len(st.NotRestored)+len(st.OwedReplays) > 0 {
					return operate.Partial("the repair is not complete")
				}
				return nil
			})
		}}
	store.addFlags(cmd)
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show what is missing; change nothing")
	cmd.Flags().BoolVar(&accept, "accept", false, "decline the owed webhook replays")
	settings.CommandLineOnly(cmd, "yes", "dry-run", "accept")
	return withReason(cmd)
}
