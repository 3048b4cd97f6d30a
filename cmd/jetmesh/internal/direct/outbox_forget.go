package direct

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/input"
	"jetmesh/internal/text/quantity"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
)

func newOutboxForget(s *settings.Settings) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{Use: "forget SOURCE", Short: "Purge the outcomes of an outbox that is gone", Args: settings.CheckArgs(cobra.ExactArgs(1)),
		Long: `Purge the outcomes of an outbox that is permanently gone, and delete their reader and its report on
topics. Unread outcomes fill a stream that all outboxes share, and a rebuild waits for every outbox
that has a report. jetmesh doctor shows their SOURCE as outboxes.unread.

It needs the NATS user admin, and refuses an outbox whose relay runs. If the outbox comes back after
all, its unhandled events are delivered again. If its database has moved, use jetmesh outbox adopt.
If it had an admin server, use jetmesh outbox retire, which also takes it off the overviews.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			id := input.ID(args[0])
			ask := func(messages uint64) error {
				return confirm(cmd, fmt.Sprintf("This deletes %s with outcomes of outbox %s.\nIs its database permanently gone?", quantity.Of(messages, "message"), id))
			}
			if yes {
				ask = nil
			}
			return withMeshAndExitCodes(s, cmd, func(ctx context.Context, m *mesh.Mesh) error {
				var purged uint64
				err := auditedIfPossible(ctx, cmd, m, client.AuditEntry{Action: "forgetOutbox", Target: id}, func() (err error) {
					purged, err = upkeep.ForgetOutbox(ctx, m, id, ask)
					return err
				})
				switch {
				case errors.Is(err, upkeep.ErrNoOutbox):
					return operate.NotFound(err.Error())
				case errors.Is(err, upkeep.ErrOutboxInUse):
					return operate.Conflict(err.Error())
				case err != nil:
					return err
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "outbox %s was forgotten: %s purged\n", id, quantity.Of(purged, "message"))
				return err
			})
		}}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	settings.CommandLineOnly(cmd, "yes")
	return cmd
}
