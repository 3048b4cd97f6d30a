package direct

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/remote"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/operator"
)

func newOutbox(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "outbox", Short: "Manage an outbox's storage, or one that was moved, cloned or deleted", Args: settings.CheckArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(withReason(newOutboxAdopt(s)), newOutboxDetach(s), withReason(newOutboxForget(s)), withReason(newOutboxKeepPayloads(s)), remote.NewOutboxRetire(s))
	return cmd
}

func newOutboxAdopt(s *settings.Settings) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{Use: "adopt [SOURCE...]", Short: "Let a copied database replace its original, as after pg_upgrade",
		Long: `Let a copied database replace an original that is gone: after pg_upgrade, a restored dump, or a move by logical
replication. Outcomes addressed to the original then apply to rows here. The original's failure
records and dead letters are purged with their events.

Relays refuse the new database until then. It also works after serve --adopt-copy. It needs the URLs of Postgres, as the
schema's owner, and of NATS, as admin. It refuses while the original's relay runs. It is safe to repeat.

SOURCE names further ids under which this outbox has sent events. jetmesh doctor shows them as outboxes.unread.`,
		RunE: func(cmd *cobra.Command, further []string) error {
			if done, err := adoptSagas(s, cmd, yes); done || err != nil {
				return err
			}
			return withUncheckedOperator(s, cmd, func(ctx context.Context, op operator.Operator) error {
				adoption, err := op.Adoption(ctx, further...)
				if err != nil {
					return err
				}
				if !adoption.Needed() {
					_, err := fmt.Fprintln(cmd.OutOrStdout(), "nothing to adopt: this outbox has no original, or has taken its place already.\n"+
						"After a data-only restore, name the original's source id: `jetmesh outbox adopt ID`")
					return err
				}
				if !yes {
					if err := confirm(cmd, adoptQuestion(adoption)); err != nil {
						return err
					}
				}
				err = auditedIfPossible(ctx, cmd, op.Mesh, client.AuditEntry{Action: "adoptOutbox", Target: adoption.Source}, func() (err error) {
					return op.Adopt(ctx, adoption)
				})
				if err != nil {
					return err
				}
				return printAdopted(cmd.OutOrStdout(), adoption)
			})
		}}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	settings.CommandLineOnly(cmd, "yes")
	return cmd
}

func adoptQuestion(a operator.Adoption) string {
	what := "read the outcomes of " + strings.Join(a.Takes, ", ") + " too, and purge their records and dead letters"
	if a.Kept {
		what = "continue as " + a.Source
	}
	return fmt.Sprintf("This outbox will replace its original, and %s. Is the original permanently gone, with its relay and its writers?", what)
}

// lostEffects is printed after every adoption, because a restored dump looks like any other logical copy.
const lostEffects = `If this database is a restored dump, its handlers have lost the effects of other outboxes' events since the dump.
Run ` + "`jetmesh recover`" + ` before its services start. For a handler that is not transactional, run
` + "`jetmesh subs resend NAME --owner --subscriber NAME --from TIME`" + ` against each of those outboxes.
Before services write, advance your own sequences past the ids that were lost. Otherwise an id is used again, and
handlers in other databases drop its event as a repeat. Before handlers start, repeat the erasures since the dump.
`

func printAdopted(w io.Writer, a operator.Adoption) error {
	if a.Kept {
		_, err := fmt.Fprintf(w, "the outbox continues as %s: start its relay\n%s", a.Source, lostEffects)
		return err
	}
	_, err := fmt.Fprintf(w, "outbox %s has taken the place of %s; its relay restarts within a few seconds\n%s", a.Source, strings.Join(a.Takes, ", "), lostEffects)
	return err
}
