package direct

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/operator"
	"jetmesh/internal/text/quantity"
	"jetmesh/outbox"
)

func newOutboxDetach(s *settings.Settings) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{Use: "detach", Short: "Make a clone safe for tests: drop the original's unfinished work", Args: settings.CheckArgs(cobra.NoArgs),
		Long: `Make a clone safe for tests: drop the original's unfinished work.

It skips unhandled events, ends compensation commands, and gives the outbox a new source id. It
deletes scheduled events, published events and their subscribers, unfinished sagas, and the backup
of tokens, rules and webhook endpoints. Run it as the schema's owner before anything starts on the
clone, also on a snapshot, which relays cannot recognise.
Give the clone its own NATS server or --prefix.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			pool, err := s.Pool(cmd.Context(), 1)
			if err != nil {
				return err
			}
			defer pool.Close()
			if at := pool.Config().ConnConfig; !yes {
				if err := confirm(cmd, fmt.Sprintf("This cannot be undone. Is database %s at %s:%d a clone?", at.Database, at.Host, at.Port)); err != nil {
					return err
				}
			}
			done, err := operator.Schema(s.Schema).Detach(cmd.Context(), pool)
			if err != nil {
				return toAPIError(err)
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "the clone is detached: %s skipped, %s ended, %s deleted\n",
				quantity.Of(done.Events, "event"), quantity.Of(done.Commands, "command"), quantity.Of(done.Sagas, "saga"))
			return err
		}}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	settings.CommandLineOnly(cmd, "yes")
	return cmd
}

// adoptSagas adopts a copied database whose original never ran an event relay, which needs no NATS. It reports whether
// this case applied.
func adoptSagas(s *settings.Settings, cmd *cobra.Command, yes bool) (done bool, err error) {
	ctx := cmd.Context()
	pool, err := s.Pool(ctx, 1)
	if err != nil {
		return false, err
	}
	defer pool.Close()
	schema := outbox.Schema(s.Schema)
	if ids, err := operator.Schema(schema).Sources(ctx, pool); err != nil || len(ids.Original) > 0 || !errors.Is(schema.RefuseCopy(ctx, pool), outbox.ErrCopy) {
		return false, nil // the normal adoption that follows reports any error
	}
	if !yes {
		if err := confirm(cmd, "Relays here will undo the original's unfinished sagas. Is the original permanently gone?"); err != nil {
			return false, err
		}
	}
	if _, err := operator.Schema(schema).AdoptCopy(ctx, pool); err != nil {
		return false, err
	}
	_, err = fmt.Fprint(cmd.OutOrStdout(), "this database has taken the place of its original: start its relays\n", lostEffects)
	return true, err
}
