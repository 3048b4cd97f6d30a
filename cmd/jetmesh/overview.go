package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
)

func newOverview(s *settings) *cobra.Command {
	cmd := &cobra.Command{Use: "overview", Short: "List current problems, and the command that shows each cause", Args: usage(cobra.NoArgs),
		Long: `List current problems, and the command that shows each cause. Problems marked ! need an operator.\nThe others are retried or end by themselves.`}
	s.alone(cmd)
	return s.onAdmin(cmd, func(c *adminCall, _ []string) error {
		answer, err := operate.Ask(c.ctx, func(ctx context.Context) (client.Overview, error) { return c.GetOverview(ctx) })
		if err != nil {
			return err
		}
		if c.json {
			return operate.PrintJSON(c.out, answer.Body)
		}
		lines := strings.Split(overviewText(&answer.Value), "\n")
		for i, line := range lines {
			if !strings.HasPrefix(line, "    jetmesh ") { // a command is there to be copied
				lines[i] = operate.Wrap(line, 2, operate.Width(c.out))
			}
		}
		_, err = fmt.Fprint(c.out, strings.Join(lines, "\n"))
		return err
	})
}

func overviewText(o *client.Overview) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n", operate.Printable(o.Verdict))
	for _, server := range o.Servers {
		if server.Since.IsZero() || server.AsOf.IsZero() {
			continue
		}
		state := "down"
		if server.Slow {
			state = "slow"
		}
		fmt.Fprintf(&b, "Figures from %s are as of %s, because it is %s.\n", server.Name, operate.Time(server.AsOf), state)
	}
	if c := o.Counts; c != nil && c.All != (client.Counts{}) {
		fmt.Fprintf(&b, "Events: %s.\n", countsText(&c.All))
	}
	for _, cause := range o.Causes {
		mark := " "
		if cause.NeedsPerson {
			mark = "!"
		}
		fmt.Fprintf(&b, "\n%s %s\n    jetmesh %s\n", mark, operate.Printable(cause.Text), operate.Printable(cause.Command))
	}
	for _, outbox := range o.Outboxes {
		if !outbox.Own && outbox.ConsoleUrl != "" {
			fmt.Fprintf(&b, "\nThe outbox %s has a console of its own: %s\n", operate.Printable(outbox.Name), operate.Printable(outbox.ConsoleUrl))
		}
	}
	return b.String()
}

func countsText(c *client.Counts) string {
	return fmt.Sprintf("%d pending, %d in flight, %d blocked, %d retrying, %d exhausted, %d skipped", c.Pending, c.InFlight, c.Blocked, c.Retrying, c.Exhausted, c.Skipped)
}
