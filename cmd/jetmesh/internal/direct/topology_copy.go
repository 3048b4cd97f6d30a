package direct

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
)

// copyPermissions are the extra NATS permissions that a copy needs. nats.conf does not grant them, because they would
// let a user replace the audit log.
const copyPermissions = `"$JS.SNAPSHOT.>", "$JS.API.STREAM.SNAPSHOT.*", "$JS.API.STREAM.RESTORE.*"`

func newTopologyCopy(s *settings.Settings) *cobra.Command {
	var url, keys, creds, ca, domain string
	var opts upkeep.CopyOptions
	cmd := &cobra.Command{Use: "copy --to-nats-url URL", Short: "Copy all streams, buckets and subscribers' positions to another NATS", Args: settings.CheckArgs(cobra.NoArgs),
		Long: `Copy all streams, buckets and subscribers' positions to another NATS, which has none of them yet.

Stop handlers, executors and jetmesh serve first. Services may go on writing to their outboxes.
The present NATS is not changed. After an error or an interruption, run the command again.

A cluster of NATS 2.15 or later copies a position only up to its oldest unacked message. If acked
messages would be delivered again, the command counts them and refuses.

During the copy, the admin user of both servers must also be allowed to publish to
  ` + copyPermissions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if url == "" {
				return settings.NewUsageError(errors.New("where to? Give --to-nats-url, with the admin user of the new NATS"))
			}
			target := s.ForRole(mesh.RoleAdmin, url)
			target.NATS.Keys = keys
			target.NATS.Creds = creds
			target.NATS.Ca = ca
			target.NATS.Domain = domain
			return withMeshAndExitCodes(s, cmd, func(_ context.Context, from *mesh.Mesh) error {
				return withMesh(target, cmd, func(ctx context.Context, to *mesh.Mesh) error {
					opts.Copied = func(info *jetstream.StreamInfo) {
						fmt.Fprintf(cmd.OutOrStdout(), "copied %-24s %9d messages\n", info.Config.Name, info.State.Msgs)
					}
					err := upkeep.CopyStreams(ctx, from, to, opts)
					if denied := (*mesh.PermissionError)(nil); errors.As(err, &denied) {
						if strings.Contains(denied.Subject, ".STREAM.DELETE.") { // nats.conf allows no user to delete the audit stream
							return operate.Denied(fmt.Sprintf("an unfinished copy must be deleted: let the admin user of the new NATS publish to %q", denied.Subject))
						}
						return operate.Denied(fmt.Sprintf("NATS denies %s: let the admin user of both servers publish to %s", denied.Subject, copyPermissions))
					}
					if err == nil {
						_, err = fmt.Fprintln(cmd.OutOrStdout(), "the copy is complete: start all processes with the new URL")
					}
					return err
				})
			})
		}}
	cmd.Flags().StringVar(&url, "to-nats-url", "", "the new NATS, as its admin user")
	cmd.Flags().StringVar(&keys, "to-nats-keys", "", "as --nats-keys, for the new NATS")
	cmd.Flags().StringVar(&creds, "to-nats-creds", "", "as --nats-creds, for the new NATS")
	cmd.Flags().StringVar(&ca, "to-nats-ca", "", "as --nats-ca, for the new NATS")
	cmd.Flags().StringVar(&domain, "to-nats-domain", "", "as --nats-domain, for the new NATS")
	cmd.Flags().IntVar(&opts.Replicas, "to-replicas", 0, "replicas of the copies: 1 or 3 (default: 3 on a cluster, otherwise as now)")
	cmd.Flags().BoolVar(&opts.AllowRedelivery, "allow-redelivery", false, "copy from a cluster even if acked messages will be delivered again")
	settings.CommandLineOnly(cmd, "to-nats-url", "to-nats-keys", "to-nats-creds", "to-nats-ca", "to-nats-domain", "to-replicas", "allow-redelivery")
	return cmd
}
