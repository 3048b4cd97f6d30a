package remote

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/quantity"
)

func newRelays(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "relays", Short: "Show each outbox's relay, its lease and the backlog", Args: settings.CheckArgs(cobra.NoArgs)}
	AddAPIFlags(s, cmd)
	return withAPI(s, cmd, func(c *adminCall, _ []string) error {
		c.askAllOutboxes()
		var asked []client.OutboxAnswer
		err := printOne(c, c.ListRelays, func(t *operate.Table, a operate.Answer[client.RelayList]) {
			asked = a.Value.Asked
			c.showRelays(t, &a.Value)
		})
		c.warnOfUnanswered(asked)
		return err
	})
}

// showRelays prints a row for each outbox. A pipe keeps the outbox's id in the first column, and gets its name last.
func (c *adminCall) showRelays(t *operate.Table, list *client.RelayList) {
	unsent := t.Text(operate.DualText{Terminal: "OLDEST UNSENT", Piped: "OLDEST UNPUBLISHED"})
	header := []string{"OUTBOX", "STATE", "PENDING", unsent, "OLDEST UNSETTLED", "RELAY", "EPOCH", "LEASE LEFT", "NAME"}
	piped := []string{"OUTBOX", "RELAY", "EPOCH", "LEASE LEFT", "STATE", "PENDING", unsent, "OLDEST UNSETTLED", "NAME"}
	columns := len(header)
	if len(list.Asked) == 0 || c.terminal() {
		columns--
	}
	t.Header(header[:columns]...)
	t.Piped(piped[:columns]...)
	t.Terminal(operate.Whole("OUTBOX"), operate.Whole("STATE"), operate.Whole("PENDING").As("UNSENT"), operate.Whole(unsent), operate.Whole("OLDEST UNSETTLED").As("OLDEST UNHANDLED"),
		operate.Cut("RELAY", 16).Optional(1), operate.Whole("EPOCH").Optional(3), operate.Whole("LEASE LEFT").Optional(2))
	row := func(source, name string, cells ...any) {
		if name != "" && c.terminal() {
			source = name
		}
		t.Row(append(append([]any{source}, cells...), name)[:columns]...)
	}
	for _, r := range list.Items {
		state, pending := "works", quantity.Number(r.Pending)
		switch {
		case r.LeaseHolder == "":
			state = "no active relay"
		case r.Asleep:
			state = "asleep"
		}
		if r.PendingIsEstimated {
			pending = "about " + pending
		}
		row(r.Source, r.Outbox, state, pending, formatSeconds(r.OldestUnpublishedSeconds), formatSeconds(r.OldestUnsettledSeconds), r.LeaseHolder, r.LeaseEpoch, formatSeconds(r.LeaseLeftSeconds))
	}
	for _, o := range list.Asked {
		if !o.Answered {
			row(o.Source, o.Name, "no answer", "", "", "", "", "", "")
		}
	}
}

// NewOutboxRetire returns `jetmesh outbox retire`.
func NewOutboxRetire(s *settings.Settings) *cobra.Command {
	var flags actionFlags
	cmd := &cobra.Command{Use: "retire NAME", Short: "Remove an outbox that is permanently gone from overviews and alerts", Args: settings.CheckArgs(cobra.ExactArgs(1)),
		Long: `Remove an outbox that is permanently gone from overviews, searches and alerts, and purge the
outcomes that it has not read. NAME is its name or id. Stop its relay and its admin server first.

Its database is not touched. If the outbox starts again, it is listed again, and delivers
every event again that is not handled or skipped.`}
	yes := cmd.Flags().Bool("yes", false, "do not ask for confirmation")
	settings.CommandLineOnly(cmd, "yes")
	flags.register(cmd)
	AddAPIFlags(s, cmd)
	return withAPI(s, cmd, func(c *adminCall, args []string) error {
		if !*yes && !c.canPrompt() {
			return settings.NewUsageError(errors.New("no terminal to confirm retiring: give --yes"))
		}
		if !*yes {
			if err := c.confirm(fmt.Sprintf("Is the database of outbox %s permanently gone?", operate.Printable(args[0]))); err != nil {
				return err
			}
		}
		return printOne(c, func(ctx context.Context) (client.RetiredOutbox, error) {
			return c.RetireOutbox(ctx, args[0], flags.plainBody(), client.RetireOutboxParams{IdempotencyKey: flags.key})
		}, func(t *operate.Table, a operate.Answer[client.RetiredOutbox]) {
			t.Row(fmt.Sprintf("outbox %s was retired: %s with outcomes purged", a.Value.Name, quantity.Of(a.Value.Purged, "message")))
		})
	})
}

// formatSeconds formats seconds as a rounded duration, or as "" if s is not positive.
func formatSeconds(s float32) string {
	if s <= 0 {
		return ""
	}
	d := time.Duration(float64(s) * float64(time.Second))
	if d < time.Second {
		return d.Round(time.Millisecond).String()
	}
	return d.Round(time.Second).String()
}
