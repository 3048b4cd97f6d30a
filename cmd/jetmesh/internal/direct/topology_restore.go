package direct

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// restoreFlags are the flags that `topology restore` and `recover` share.
type restoreFlags struct {
	key     string
	partial bool
}

func (f *restoreFlags) add(cmd *cobra.Command) {
	settings.RegisterBackupKey(cmd.Flags(), &f.key)
	cmd.Flags().BoolVar(&f.partial, "without-secrets", false, "also restore entries that cannot be decrypted: disabled, and without their secrets")
	settings.CommandLineOnly(cmd, "without-secrets")
}

// open returns the copy of tokens, rules and endpoints in the operator's database.
func (f *restoreFlags) open(cmd *cobra.Command, s *settings.Settings, op operator.Operator) (*backup.Backup, error) {
	copies, err := backup.New(backup.Config{DB: readcommitted.DB{Pool: op.DB}, Schema: outbox.Schema(op.Schema), Mesh: op.Mesh, Key: f.key, Logger: s.Logger(cmd.ErrOrStderr())})
	if err != nil {
		return nil, s.Explain(err)
	}
	return copies, nil
}

// restore brings back what NATS has lost.
func (f *restoreFlags) restore(ctx context.Context, cmd *cobra.Command, s *settings.Settings, op operator.Operator, report func(backup.Restored)) error {
	copies, err := f.open(cmd, s, op)
	if err != nil {
		return err
	}
	return auditedIfPossible(ctx, cmd, op.Mesh, client.AuditEntry{Action: "restoreTopology"}, func() error { return copies.Restore(ctx, f.partial, report) })
}

// restoreWithPauses is restore for a command that does not know the streams' sizes, and so must not create the pauses'
// bucket.
func (f *restoreFlags) restoreWithPauses(ctx context.Context, cmd *cobra.Command, s *settings.Settings, op operator.Operator, report func(backup.Restored)) ([]backup.Pause, error) {
	entries := func() error { return f.restore(ctx, cmd, s, op, report) }
	copies, err := f.open(cmd, s, op)
	if err != nil {
		return nil, err
	}
	if missing, err := missingStreams(ctx, op.Mesh); err != nil || len(missing) > 0 {
		return nil, entries()
	}
	return copies.RestorePauses(ctx, mesh.Topology{}, entries)
}

func newTopologyRestore(s *settings.Settings) *cobra.Command {
	var flags restoreFlags
	cmd := &cobra.Command{
		Use:   "restore",
		Short: "Restore tokens, notification rules and webhook endpoints after the loss of a NATS store",
		Long: `Restore tokens, notification rules and webhook endpoints after the loss of a NATS store, one line for each.

The admin server keeps a copy of them in its database. Entries that are current or were deleted in NATS are left alone, so the
command can be repeated. A token that was revoked comes back revoked, an endpoint that was disabled stays so.
Subscribers that have lost their pause are paused again.
If NATS was restored from a backup, the command repeats the changes and deletions since that backup.
Admin servers restore the endpoints by themselves too, and send their waiting events again.

It needs the streams (jetmesh topology apply), the admin user of nats.conf, the owner of the schema in Postgres, and the
admin server's --backup-key, which has encrypted the secrets.`,
		Args: settings.CheckArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			pool, err := s.Pool(cmd.Context(), 1)
			if err != nil {
				return err
			}
			defer pool.Close()
			return withMesh(s, cmd, func(ctx context.Context, m *mesh.Mesh) error {
				op := operator.Operator{DB: pool, Mesh: m, Schema: operator.Schema(s.Schema)}
				if err := op.RefuseReplaced(ctx); err != nil {
					return toAPIError(err)
				}
				all, failed := 0, 0
				report := func(r backup.Restored) {
					all++
					what := fmt.Sprintf("%-8s %s (%s)", r.Kind, r.ID, operate.Printable(r.Name))
					switch {
					case r.Err != nil:
						failed++
						fmt.Fprintf(cmd.OutOrStdout(), "missing  %s: %v\n", what, r.Err)
					case r.Deleted:
						fmt.Fprintf(cmd.OutOrStdout(), "deleted  %-8s %s\n", r.Kind, r.ID)
					case r.Partial:
						fmt.Fprintf(cmd.OutOrStdout(), "disabled %s: its secrets were not copied. Give them again, then enable it\n", what)
					default:
						fmt.Fprintf(cmd.OutOrStdout(), "restored %s\n", what)
					}
				}
				pauses, err := flags.restoreWithPauses(ctx, cmd, s, op, report)
				for _, p := range pauses {
					all++
					fmt.Fprintf(cmd.OutOrStdout(), "restored %-8s %s (until %s)\n", "pause", p.Subscriber, operate.Time(p.Until))
				}
				switch {
				case err != nil:
					return err
				case failed > 0:
					return fmt.Errorf("%d of %d were not restored, see above", failed, all)
				case all == 0:
					fmt.Fprintln(cmd.OutOrStdout(), "nothing to restore: NATS holds everything that has a copy")
				}
				return nil
			})
		},
	}
	flags.add(cmd)
	return withReason(cmd)
}
