package direct

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/operator/backup"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func newToken(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "token", Short: "Create, list and revoke tokens for the admin API", Args: settings.CheckArgs(cobra.NoArgs),
		Long: `Create, list and revoke tokens for the admin API.

Tokens are kept in NATS, and these commands connect to it directly, as the admin user of nats.conf
(JETMESH_NATS_URL=nats://admin:password@host:4222): the admin API cannot manage tokens. A revoked token is refused at
once.

If JETMESH_DATABASE_URL names the outbox's database, changes are copied there at once; otherwise a running
admin server copies them. jetmesh topology restore restores tokens from that copy.`,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(withReason(newTokenCreate(s)), newTokenList(s), withReason(newTokenRevoke(s)))
	return cmd
}

// withTokens connects to NATS and calls fn with the token store.
func withTokens(s *settings.Settings, cmd *cobra.Command, fn func(context.Context, *admin.Tokens) error) error {
	return withMesh(s, cmd, func(ctx context.Context, m *mesh.Mesh) error {
		return fn(ctx, admin.NewTokens(m, s.Logger(cmd.ErrOrStderr())))
	})
}

// tokenBackupTimeout is how long a token change waits to connect to Postgres for the backup.
const tokenBackupTimeout = 3 * time.Second

// changeTokens is like withTokens, but also writes to the audit log, and backs changes up to Postgres if a database is
// configured and reachable. Otherwise an admin server backs them up later.
func changeTokens(s *settings.Settings, cmd *cobra.Command, e client.AuditEntry, fn func(context.Context, *admin.Tokens) error) error {
	s.UseDev(settings.NeedNATS)
	return withMesh(s, cmd, func(ctx context.Context, m *mesh.Mesh) error {
		return auditedIfPossible(ctx, cmd, m, e, func() error { return withBackedUpTokens(s, cmd, m, fn) })
	})
}

func withBackedUpTokens(s *settings.Settings, cmd *cobra.Command, m *mesh.Mesh, fn func(context.Context, *admin.Tokens) error) error {
	ctx, log := cmd.Context(), s.Logger(cmd.ErrOrStderr())
	tokens := admin.NewTokens(m, log)
	if s.DatabaseURL == "" {
		return fn(ctx, tokens)
	}
	connecting, cancel := context.WithTimeout(ctx, tokenBackupTimeout)
	defer cancel()
	pool, err := s.Pool(connecting, 1)
	if err != nil {
		log.Warn().Err(err).Msg("token changes are only in NATS until an admin server copies them to Postgres")
		return fn(ctx, tokens)
	}
	defer pool.Close()
	if tokens.Backup, err = backup.New(backup.Config{DB: readcommitted.DB{Pool: pool}, Schema: outbox.Schema(s.Schema), Mesh: m, Logger: log}); err != nil {
		return err
	}
	return fn(ctx, tokens)
}

// revokeTokens is like changeTokens, but continues while NATS is down, because tokens are still accepted during an
// outage.
func revokeTokens(s *settings.Settings, cmd *cobra.Command, e client.AuditEntry, fn func(context.Context, *admin.Tokens) error) error {
	s.UseDev(settings.NeedNATS)
	if s.DatabaseURL == "" {
		return changeTokens(s, cmd, e, fn)
	}
	log := s.Logger(cmd.ErrOrStderr())
	nc, await, err := s.OpenNATS(log)
	if err != nil {
		return err
	}
	defer nc.Close()
	connecting, cancel := context.WithTimeout(cmd.Context(), settings.ConnectTimeout)
	defer cancel()
	if err := await(connecting); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	m, err := mesh.New(nc, mesh.Config{Prefix: s.Prefix, Domain: s.NATS.Domain, Logger: log})
	if err != nil {
		return err
	}
	defer copyAudit(s, cmd, m)
	return adviseAdminUser(auditedIfPossible(cmd.Context(), cmd, m, e, func() error { return withBackedUpTokens(s, cmd, m, fn) }))
}

func newTokenCreate(s *settings.Settings) *cobra.Command {
	var name string
	var permissions []string
	var tenant admin.Tenant
	var lifetime time.Duration
	var o settings.OutputFormat
	cmd := &cobra.Command{
		Use:   "create --name NAME --permission PERMISSION [--permission …] [--expires-in 720h]",
		Short: "Create a token and print it once",
		Example: "  jetmesh token create --name console --permission outbox:event:view --permission outbox:event:replay --expires-in 2160h\n" +
			"  jetmesh token create --name mail-team --permission operator@mail --permission operator@sms",
		Long: `Create a token and print it once: only its SHA-256 is kept. Give it to jetmesh as JETMESH_TOKEN.

The name is recorded in the audit log with every action of the token. A permission is one of the admin API's,
such as outbox:event:view, or * for all of them. It may also be a set:

  viewer    views everything except the audit log and doctor's findings
  operator  views everything, and replays, skips and pauses
  admin     may do everything, like *

A set or a permission may name a subscriber, as in operator@mail. It then reaches only that subscriber's events,
dead letters and jobs, in every outbox. Of other subscribers it shows name, state and counts.

Some permissions allow more than their names suggest:

  outbox:webhook-endpoint:update   reads every event that an endpoint can be sent
  outbox:notification-rule:update  reads errors, ids and keys of failed events, commands and sagas
  outbox:dead-letter:view          reads the payloads of exhausted events
  outbox:dead-letter:replay        replays such an event, and not only for webhooks
  outbox:event:create              makes handlers do whatever an event makes them do
  outbox:audit:view                reads who did what to all kinds of records
  outbox:doctor:view               reads hosts, user names and the names of all subscribers

Event permissions do not cover compensation commands. The token that starts a job may see, pause and cancel it.

With --tenant the token is for a customer: it manages that tenant's webhook endpoints and sees their
deliveries, and nothing else. It takes no --permission.`,
		Args: settings.CheckArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if lifetime == 0 && cmd.Flags().Changed("expires-in") {
				return settings.NewUsageError(errors.New("--expires-in must be more than 0; leave it out for a token that never expires"))
			}
			forTenant := cmd.Flags().Changed("tenant")
			if forTenant && len(permissions) > 0 || !forTenant && len(tenant.Consumers) > 0 {
				return settings.NewUsageError(errors.New("give either --permission, or --tenant and its --subscriber"))
			}
			rights := strings.Join(permissions, ", ")
			if forTenant {
				rights = "tenant " + tenant.Name
			}
			entry := client.AuditEntry{Action: "createToken", Target: name, TargetName: name + " (" + rights + ")"}
			return changeTokens(s, cmd, entry, func(ctx context.Context, tokens *admin.Tokens) (err error) {
				var token admin.Token
				var text string
				if forTenant {
					token, text, err = tokens.CreateForTenant(ctx, name, tenant, lifetime)
				} else {
					token, text, err = tokens.Create(ctx, name, permissions, lifetime)
				}
				if err != nil {
					return fieldUsageError(err)
				}
				if o == "json" {
					return settings.PrintJSON(cmd.OutOrStdout(), struct {
						admin.Token
						Text string `json:"token"`
					}{token, text})
				}
				_, err = fmt.Fprintln(cmd.OutOrStdout(), text)
				return err
			})
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&name, "name", "", "name of the token's user, for the audit log")
	flags.StringArrayVar(&permissions, "permission", nil, "permission to grant, the set viewer, operator or admin, or * for all; may be repeated")
	flags.DurationVar(&lifetime, "expires-in", 0, "lifetime of the token (default: until it is revoked)")
	o.Register(cmd)
	cmd.Flags().StringVar(&tenant.Name, "tenant", "", "limit it to the webhook endpoints of this tenant")
	cmd.Flags().StringArrayVar(&tenant.Consumers, "subscriber", nil, "subscriber whose events the tenant's endpoints may get; may be repeated (default webhook)")
	settings.CommandLineOnly(cmd, "tenant", "subscriber", "name", "permission", "expires-in")
	return cmd
}

func newTokenList(s *settings.Settings) *cobra.Command {
	var o settings.OutputFormat
	cmd := &cobra.Command{
		Use: "ls", Short: "List tokens, including revoked and expired ones", Args: settings.CheckArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return withTokens(s, cmd, func(ctx context.Context, tokens *admin.Tokens) error {
				list, err := tokens.List(ctx)
				if err != nil {
					return err
				}
				if o == "json" {
					return settings.PrintJSON(cmd.OutOrStdout(), list)
				}
				table := operate.NewTable(cmd.OutOrStdout(), "ID", "NAME", "STATE", "CREATED", "EXPIRES", "LAST USED", "PERMISSIONS")
				table.Terminal(operate.Whole("ID"), operate.Cut("NAME", 20), operate.Whole("STATE"), operate.Cut("PERMISSIONS", 24), operate.Whole("LAST USED"),
					operate.Whole("EXPIRES"), operate.Whole("CREATED").As("AGE"))
				for _, t := range list {
					if t.Tenant != nil {
						t.Permissions = []string{"tenant:" + t.Tenant.Name}
					}
					table.Row(t.ID, t.Name, t.State(time.Now()), tableTime(t.CreatedAt), tableTime(t.ExpiresAt), tableTime(t.LastUsedAt), strings.Join(t.Permissions, ","))
				}
				return table.Flush()
			})
		},
	}
	o.Register(cmd)
	return cmd
}

func newTokenRevoke(s *settings.Settings) *cobra.Command {
	return &cobra.Command{
		Use: "revoke ID", Short: "Revoke a token, immediately and permanently", Args: settings.CheckArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			// Cut to an id's length, since people may give the token itself.
			entry := client.AuditEntry{Action: "revokeToken", Target: fmt.Sprintf("%.10s", args[0])}
			return revokeTokens(s, cmd, entry, func(ctx context.Context, tokens *admin.Tokens) error {
				token, err := tokens.Revoke(ctx, args[0])
				if err != nil {
					return fieldUsageError(err)
				}
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "revoked %s (%s)\n", token.ID, token.Name)
				return err
			})
		},
	}
}

// tableTime gives a pipe a time to the minute in UTC.
func tableTime(t time.Time) operate.DualText {
	if t.IsZero() {
		return operate.DualText{}
	}
	return operate.DualText{Terminal: operate.Age(t), Piped: t.UTC().Format("2006-01-02 15:04")}
}

// fieldUsageError turns a [mesh.FieldError] into a usage error that names the flag or argument.
func fieldUsageError(err error) error {
	field := (*mesh.FieldError)(nil)
	switch {
	case !errors.As(err, &field):
		return err
	case field.Field == "id":
		return settings.NewUsageError(fmt.Errorf("ID %s", field.Reason))
	}
	return settings.NewUsageError(fmt.Errorf("--%s %s", field.Field, field.Reason))
}
