package direct

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/sharedpayload"
	"jetmesh/internal/text/quantity"
)

func newOutboxKeepPayloads(s *settings.Settings) *cobra.Command {
	modes := map[sharedpayload.Mode]func(context.Context, *cobra.Command, operator.Operator) error{
		sharedpayload.Once: keepPayloadsOnce, sharedpayload.PerCopy: keepPayloadsPerCopy,
	}
	return &cobra.Command{Use: "keep-payloads once|per-copy", Short: "Keep a published payload once, or in each subscriber's copy", Args: settings.CheckArgs(cobra.ExactArgs(1)),
		ValidArgs: []string{string(sharedpayload.Once), string(sharedpayload.PerCopy)},
		Long: `Keep a published payload once, in the topic log, or in each subscriber's copy too.

With once, a new copy gives up its payload when it is handled. That saves disk, and jetmesh reads
the payload from the log.

With per-copy, each copy gets its payload back, which needs the disk again. Both are safe to repeat,
and services can keep running.

It needs the URLs of Postgres, as the schema's owner, and of NATS, as admin. Run it for each outbox.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			change := modes[sharedpayload.Mode(args[0])]
			if change == nil {
				return settings.NewUsageError(fmt.Errorf("give once or per-copy, not %q", settings.Shorten(args[0])))
			}
			return withOperator(s, cmd, func(ctx context.Context, op operator.Operator) error {
				if err := op.DB.AcquireFunc(ctx, func(c *pgxpool.Conn) error { return op.Schema.ValidateMigrations(ctx, c.Conn()) }); err != nil {
					return err
				}
				entry := client.AuditEntry{Action: "keepPayloads", Target: args[0], Outbox: op.DB.Config().ConnConfig.Database + "." + s.Schema}
				return audited(ctx, cmd, op.Mesh, entry, func() error { return change(ctx, cmd, op) })
			})
		}}
}

func keepPayloadsOnce(ctx context.Context, cmd *cobra.Command, op operator.Operator) error {
	db, out := readcommitted.DB{Pool: op.DB}, cmd.OutOrStdout()
	ungranted, err := sharedpayload.Ungranted(ctx, db, op.Schema)
	if err == nil {
		err = sharedpayload.Begin(ctx, db, op.Schema)
	}
	if err != nil {
		return fmt.Errorf("switch the outbox: %w", err)
	}
	say(out, "Payloads are kept once. Each new copy gives up its payload when it is handled.")
	if users := strings.Join(ungranted, ", "); users != "" {
		say(out, "Warning: these users may read events, but not the topic log, so reading a handled copy fails for them: %s. "+
			"Run `grant select on %s.topic_event to %[1]s`.", users, op.Schema)
	}
	return nil
}

func keepPayloadsPerCopy(ctx context.Context, cmd *cobra.Command, op operator.Operator) error {
	const progressInterval = 10 * time.Second
	var total int64
	shown := time.Now()
	err := sharedpayload.End(ctx, readcommitted.DB{Pool: op.DB}, op.Schema, func(copies int64) {
		total = copies
		if time.Since(shown) >= progressInterval {
			shown = time.Now()
			fmt.Fprintf(cmd.ErrOrStderr(), "%s so far\n", quantity.Phrase(copies, "copy", "copies"))
		}
	})
	if err != nil {
		return fmt.Errorf("%w; run the command again to continue", err)
	}
	say(cmd.OutOrStdout(), "Each copy has its own payload; %s changed.", quantity.Phrase(total, "copy", "copies"))
	return nil
}
