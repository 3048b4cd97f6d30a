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
	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/sharedpayload"
	"jetmesh/internal/text/quantity"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func newOutboxKeepPayloads(s *settings.Settings) *cobra.Command {
	modes := map[sharedpayload.Mode]func(context.Context, *cobra.Command, outbox.Operator) error{
		sharedpayload.Once: keepPayloadsOnce, sharedpayload.PerCopy: keepPayloadsPerCopy,
	}
	return &cobra.Command{Use: "keep-payloads once|per-copy", Short: "Keep a published payload once, or in each subscriber's copy", Args: settings.CheckArgs(cobra.ExactArgs(1)),
		ValidArgs: []string{string(sharedpayload.Once), string(sharedpayload.PerCopy)},
		Long: `Keep a published payload once, in the topic log, or in each subscriber's copy too.

With once, a new copy gives up its payload when it is handled. That saves disk, and jetmesh reads
the payload from the log. Releases before 0.8 cannot, so the command refuses while it sees such a
process. It cannot see all of them: upgrade every program and every copy of jetmesh first.

With per-copy, each copy gets its payload back, which needs the disk again. Run it before you go back
to 0.7. Both are safe to repeat, and services can keep running.

It needs the URLs of Postgres, as the schema's owner, and of NATS, as admin. Run it for each outbox.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			change := modes[sharedpayload.Mode(args[0])]
			if change == nil {
				return settings.NewUsageError(fmt.Errorf("give once or per-copy, not %q", settings.Shorten(args[0])))
			}
			return withOperator(s, cmd, func(ctx context.Context, op outbox.Operator) error {
				if err := op.DB.AcquireFunc(ctx, func(c *pgxpool.Conn) error { return op.Schema.ValidateMigrations(ctx, c.Conn()) }); err != nil {
					return err
				}
				entry := client.AuditEntry{Action: "keepPayloads", Target: args[0], Outbox: op.DB.Config().ConnConfig.Database + "." + s.Schema}
				return audited(ctx, cmd, op.Mesh, entry, func() error { return change(ctx, cmd, op) })
			})
		}}
}

const unseenPrograms = "This command cannot see every program. It misses those that only write or read events, standby relays, " +
	"an admin server beside a newer one, stopped services, scripts, and other copies of jetmesh."

func keepPayloadsOnce(ctx context.Context, cmd *cobra.Command, op outbox.Operator) error {
	if err := refuseOlderProcesses(ctx, op); err != nil {
		return err
	}
	db, out := readcommitted.DB{Pool: op.DB}, cmd.OutOrStdout()
	ungranted, err := sharedpayload.Ungranted(ctx, db, op.Schema)
	if err == nil {
		err = sharedpayload.Begin(ctx, db, op.Schema)
	}
	if err != nil {
		return fmt.Errorf("switch the outbox: %w", err)
	}
	say(out, "Payloads are kept once. Each new copy gives up its payload when it is handled.")
	say(out, "%s All must be of 0.8 or newer.", unseenPrograms)
	say(out, "Before you go back to 0.7, run `jetmesh outbox keep-payloads per-copy`.")
	if users := strings.Join(ungranted, ", "); users != "" {
		say(out, "Warning: these users may read events, but not the topic log, so reading a handled copy fails for them: %s. "+
			"Run `grant select on %s.topic_event to %[1]s`.", users, op.Schema)
	}
	return nil
}

func refuseOlderProcesses(ctx context.Context, op outbox.Operator) error {
	state, err := op.Schema.State(ctx, op.DB)
	if err != nil {
		return err
	}
	older, err := topicwatch.OlderProcesses(ctx, op.Mesh, state.Source, state.Lease)
	if err != nil {
		return err
	}
	if found, err := topicwatch.HasOlderAdminServer(ctx, op.Mesh, state.Source); err != nil {
		return err
	} else if found {
		older = append(older, "an admin server")
	}
	if len(older) == 0 {
		return nil
	}
	return &mesh.ChangeError{Reason: fmt.Sprintf("nothing was changed, because these are from before 0.8: %s. Upgrade them, and try again; "+
		"a stopped one counts for up to %.0f s. %s", strings.Join(older, ", "), topicwatch.RegisteredWithin.Seconds(), unseenPrograms)}
}

func keepPayloadsPerCopy(ctx context.Context, cmd *cobra.Command, op outbox.Operator) error {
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
		return fmt.Errorf("%w; run the command again before you go back to 0.7", err)
	}
	say(cmd.OutOrStdout(), "Each copy has its own payload; %s changed. Release 0.7 can use this outbox.", quantity.Phrase(total, "copy", "copies"))
	return nil
}
