package direct

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/backup"
	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/private/outboxaccess"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
)

func newTopologyRestore(s *settings.Settings) *cobra.Command {
	var key string
	var partial bool
	cmd := &cobra.Command{
		Use:   "restore",
		Short: "Restore tokens, notification rules and webhook endpoints after the loss of a NATS store",
		Long: `Restore tokens, notification rules and webhook endpoints after the loss of a NATS store, one line for each.

The admin server keeps a copy of them in its database. Entries that are current or were deleted in NATS are left alone, so the
command can be repeated. A token that was revoked comes back revoked, an endpoint that was disabled stays so.
If NATS was restored from a backup, the command repeats the changes and deletions since that backup.
Webhooks that were waiting are lost with the store: it prints the commands that send them again.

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
				if err := outboxaccess.Private.RefuseReplaced(ctx, outbox.Operator{DB: pool, Mesh: m, Schema: outbox.Schema(s.Schema)}); err != nil {
					return toAPIError(err)
				}
				copies, err := backup.New(backup.Config{DB: readcommitted.DB{Pool: pool}, Schema: outbox.Schema(s.Schema), Mesh: m, Key: key, Logger: s.Logger(cmd.ErrOrStderr())})
				if err != nil {
					return s.Explain(err)
				}
				all, failed, restored := 0, 0, map[string]bool{}
				report := func(r backup.Restored) {
					all++
					restored[r.ID] = r.Err == nil && !r.Outdated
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
				err = auditedIfPossible(ctx, cmd, m, client.AuditEntry{Action: "restoreTopology"}, func() error { return copies.Restore(ctx, partial, report) })
				if err == nil {
					err = restoreQueues(ctx, m)
				}
				if err == nil {
					err = printReplayCommands(ctx, cmd.OutOrStdout(), m, restored)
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
	settings.RegisterBackupKey(cmd.Flags(), &key)
	cmd.Flags().BoolVar(&partial, "without-secrets", false, "also restore entries that cannot be decrypted: disabled, and without their secrets")
	settings.CommandLineOnly(cmd, "without-secrets")
	return withReason(cmd)
}

// restoreQueues creates the webhook queue stream if a restored endpoint uses it. A plain `topology apply` does not
// create that stream.
func restoreQueues(ctx context.Context, m *mesh.Mesh) error {
	list, err := endpoints.NewRegistry(m).Current(ctx)
	if err != nil || !slices.ContainsFunc(list, (*endpoints.Endpoint).Queued) {
		return err
	}
	states, err := m.ApplyWebhookStreams(ctx, mesh.WebhookStreams{})
	if err == nil && states[0].State == mesh.StreamSkipped {
		return fmt.Errorf("webhook endpoints need the stream %s, which `jetmesh topology apply --webhook-queues` makes: %s", states[0].Stream, states[0].Note)
	}
	return err
}

// webhookRetryPeriod is roughly how long a webhook is retried by default, and thus the maximum age of a waiting one.
const webhookRetryPeriod = 24 * time.Hour

// printReplayCommands prints the commands that resend the lost webhooks of the restored endpoints. Endpoints that own a
// consumer are left out, because the relay republishes their unsettled events.
func printReplayCommands(ctx context.Context, out io.Writer, m *mesh.Mesh, restored map[string]bool) error {
	list, err := endpoints.NewRegistry(m).Current(ctx)
	list = slices.DeleteFunc(list, func(e *endpoints.Endpoint) bool { return e.Owner || !restored[e.ID] })
	if err != nil || len(list) == 0 {
		return err
	}
	events, err := m.Events(ctx)
	if err != nil {
		return err
	}
	created := natsconn.FirstCreated(events.CachedInfo())
	fmt.Fprint(out, `
The webhooks that were waiting are lost. To send them again from the rows, run these commands.
They also repeat what was delivered in that time: set --since to when the endpoint last had no
backlog, if you know it.

`)
	for _, e := range list {
		st, err := webhook.NewStates(m).Get(ctx, endpoints.SubscriptionOf(e.ID), endpoints.StateKey)
		if err != nil {
			return err
		}
		until := created
		if e.CreatedAt.After(created) { // the stream is from a backup, which does not tell when it was restored
			until = m.Now()
		}
		since := until
		if st.Disabled && st.ChangedAt.Before(since) {
			since = st.ChangedAt
		}
		since = since.Add(-webhookRetryPeriod)
		if since.Before(e.CreatedAt) {
			since = e.CreatedAt
		}
		fmt.Fprintf(out, "jetmesh webhooks replay %s --since %s --until %s --all-outboxes\n", e.ID, since.UTC().Format(time.RFC3339), until.Add(time.Second).UTC().Format(time.RFC3339))
	}
	return nil
}
