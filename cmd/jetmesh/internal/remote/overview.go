package remote

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/quantity"
)

// These limits keep the overview to a screen or two, whatever the size of the mesh.
const (
	maxCausesShown   = 10
	maxOutboxesShown = 3
)

func newOverview(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "overview", Short: "List current problems, and the command that shows each cause", Args: settings.CheckArgs(cobra.NoArgs),
		Long: `List current problems, and the command that shows each cause. Problems marked ! need attention.
The others are being retried or will resolve on their own.

The text covers all outboxes. -o json needs --outbox '*' for that,
and otherwise names the rest in otherOutboxes.`}
	all := cmd.Flags().Bool("all", false, fmt.Sprintf("list up to 100 problems instead of %d", maxCausesShown))
	settings.CommandLineOnly(cmd, "all")
	AddAPIFlags(s, cmd)
	return withAPI(s, cmd, func(c *adminCall, _ []string) error {
		c.askAllOutboxes()
		answer, err := operate.Call(c.ctx, func(ctx context.Context) (client.Overview, error) { return c.GetOverview(ctx) })
		if err != nil {
			return err
		}
		if c.json {
			return c.printJSON(answer.Body)
		}
		for line := range strings.Lines(overviewText(&answer.Value, *all, c.terminal())) {
			err = cmp.Or(err, printOverviewLine(c.out, strings.TrimSuffix(line, "\n")))
		}
		return err
	})
}

func printOverviewLine(w io.Writer, line string) error {
	if strings.HasPrefix(line, "    jetmesh ") { // do not wrap commands, so that they can be copied
		_, err := fmt.Fprintln(w, line)
		return err
	}
	if rest, urgent := strings.CutPrefix(line, "! "); urgent {
		return operate.PrintMarked(w, operate.Red, "!", " "+rest, 2)
	}
	return operate.PrintMarked(w, operate.Plain, "", line, 2)
}

func overviewText(o *client.Overview, all, terminal bool) string {
	if terminal && len(o.Problems) > 0 { // scripts keep the causes, of which a stopped service has many
		o = new(*o)
		o.Causes, o.CauseTotals = o.Problems, o.ProblemTotals
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n", operate.Printable(o.Verdict))
	if len(o.Subscribers) > 0 {
		if o.State == "attention" || o.State == "away" { // a calm verdict says so itself
			fmt.Fprintf(&b, "Only these subscribers were checked: %s.\n", operate.Printable(strings.Join(o.Subscribers, ", ")))
		}
	} else if len(o.Withheld) > 0 {
		fmt.Fprintf(&b, "Problems may be missing: the token lacks %s.\n", operate.Printable(strings.Join(o.Withheld, ", ")))
	}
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
	if len(o.Asked) > 1 && !slices.ContainsFunc(o.Asked, func(a client.OutboxAnswer) bool { return !a.Answered }) {
		fmt.Fprintf(&b, "All %d outboxes answered.\n", len(o.Asked))
	}
	if terminal {
		b.WriteString(overviewStates(o))
	} else if c := o.Counts; c != nil && c.All != (client.Counts{Incomplete: c.All.Incomplete}) {
		fmt.Fprintf(&b, "Events: %s.\n", countsText(&c.All))
	}
	shown := o.Causes
	if !all {
		shown = shown[:min(len(shown), maxCausesShown)]
	}
	for _, cause := range shown {
		mark := " "
		if cause.NeedsPerson {
			mark = "!"
		}
		text := cause.Text
		if terminal {
			text = causeInStates(&cause)
		}
		if cause.Outbox != "" && !strings.Contains(strings.ToLower(text), "outbox "+strings.ToLower(cause.Outbox)) {
			text = "[" + cause.Outbox + "] " + text
		}
		if cause.Remedy != "" && cause.NeedsPerson {
			text += " " + cause.Remedy
		}
		fmt.Fprintf(&b, "\n%s %s\n    jetmesh %s\n", mark, operate.Printable(text), operate.Printable(cause.Command))
	}
	b.WriteString(omittedCauses(o, shown))
	others := slices.DeleteFunc(slices.Clone(o.Outboxes), func(outbox client.Outbox) bool {
		answered := slices.ContainsFunc(o.Asked, func(a client.OutboxAnswer) bool { return a.Source == outbox.Source && a.Answered })
		return outbox.Own || outbox.ConsoleUrl == "" || answered
	})
	for i, outbox := range others {
		if i == maxOutboxesShown && !all {
			fmt.Fprintf(&b, "\n--all lists the consoles of %s.\n", quantity.GroupedPhrase(len(others)-i, "more outbox", "more outboxes"))
			break
		}
		fmt.Fprintf(&b, "\nOutbox %s has its own console: %s\n", operate.Printable(outbox.Name), operate.Printable(outbox.ConsoleUrl))
	}
	return b.String()
}

// causeInStates words a cause with the states that lists show.
func causeInStates(c *client.Cause) string {
	if c.ErrorCode == "events_postponed" {
		return c.Text + " The oldest has waited " + elapsed(c.Since) + "."
	}
	return cmp.Or(c.DisplayText, c.Text)
}

// overviewStates returns a line for the events of the outboxes, and one for those that have no list. It leaves out a line
// of zeros.
func overviewStates(o *client.Overview) (text string) {
	line := func(title string, n *client.EventCounts) {
		if n != nil && n.Waiting+n.Running+n.Retrying+n.Exhausted+n.Skipped+n.WithoutCopy > 0 {
			text += title + ": " + statesText(n) + ".\n"
		}
	}
	line("Events", o.States)
	line("At webhook endpoints", o.TapStates)
	return text
}

// listCommandByKind maps a kind of problem to the command that lists all problems of that kind.
var listCommandByKind = map[string]string{
	"relay": "relays", "events": "events summary --errors", "commands": "commands summary", "saga": "sagas ls --outcome dead", "subscription": "subs ls", "webhook": "webhooks ls",
}

// omittedCauses summarizes the problems that are not shown, with one count per kind, so that many problems of one kind
// cannot hide another kind.
func omittedCauses(o *client.Overview, shown []client.Cause) (text string) {
	total, urgent := map[string]int{}, map[string]int{}
	for _, t := range o.CauseTotals {
		total[t.Kind] = t.NeedsPerson + t.Ongoing
		urgent[t.Kind] = t.NeedsPerson
	}
	for _, c := range shown {
		total[string(c.Kind)]--
		if c.NeedsPerson {
			urgent[string(c.Kind)]--
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(total)) {
		if total[kind] <= 0 {
			continue
		}
		mark, noun := " ", "more "+operate.Printable(strings.TrimSuffix(kind, "s"))+" problem"
		if urgent[kind] > 0 {
			mark = "!"
		}
		command := cmp.Or(listCommandByKind[kind], "doctor")
		if kind == "saga" && slices.ContainsFunc(o.Causes, func(c client.Cause) bool { return c.FlowId != "" }) {
			command = "doctor" // sagas ls lists no flows
		}
		text += fmt.Sprintf("\n%s %s, %s needing attention.\n    jetmesh %s\n", mark, quantity.Grouped(total[kind], noun), quantity.Number(urgent[kind]), command)
	}
	if len(shown) < len(o.Causes) {
		text += fmt.Sprintf("\n--all lists %s.\n", quantity.Grouped(len(o.Causes), "problem"))
	}
	return text
}

func countsText(c *client.Counts) string {
	return fmt.Sprintf("%d pending, %d in flight, %d blocked, %d retrying, %d exhausted, %d skipped", c.Pending, c.InFlight, c.Blocked, c.Retrying, c.Exhausted, c.Skipped)
}
