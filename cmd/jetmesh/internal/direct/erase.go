package direct

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"jetmesh/admin"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func newErase(s *settings.Settings) *cobra.Command {
	var e admin.Eraser
	var yes bool
	var output settings.OutputFormat
	cmd := &cobra.Command{Use: "erase AGGREGATE_TYPE AGGREGATE_ID", Short: "Forget a person: erase the payloads and headers of one aggregate", Args: settings.CheckArgs(cobra.ExactArgs(2)),
		Long: `Erase the payloads, headers and error texts of one aggregate from the outbox and from NATS. Ids,
keys, types, times and statuses stay. The report names the places that jetmesh cannot reach.

It needs the URLs of Postgres, as the schema's owner, and of NATS, as admin. It cannot be undone,
and may be repeated. Exit code 5: work is unfinished, and nothing was erased. 6: partly erased.`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if e.DB, err = s.Pool(cmd.Context(), 2); err != nil {
				return err
			}
			defer e.DB.Close()
			if !yes && !e.DryRun {
				if err := confirm(cmd, fmt.Sprintf("Erase the payloads and headers of %q %q permanently?", args[0], args[1])); err != nil {
					return err
				}
			}
			return withMeshAndExitCodes(s, cmd, func(ctx context.Context, m *mesh.Mesh) error {
				e.Mesh, e.Schema, e.By = m, outbox.Schema(s.Schema), "shell:"+cmp.Or(os.Getenv("USER"), "unknown")
				report, err := e.Erase(ctx, args[0], args[1])
				switch {
				case errors.Is(err, admin.ErrUnfinished):
					return operate.Conflict(fmt.Sprintf("nothing was erased: %s not handled yet.\n--dry-run lists the ids. Wait, or skip them with --skip-unfinished",
						operate.Count(len(report.Unfinished), "event or command is", "events or commands are")))
				case report.Places == nil:
					return err
				case err != nil:
					err = operate.Partial("partly erased, run the command again: " + err.Error())
				}
				if output == "json" {
					return cmp.Or(err, settings.PrintJSON(cmd.OutOrStdout(), report))
				}
				return cmp.Or(err, printErasure(cmd.OutOrStdout(), report, e.DryRun))
			})
		}}
	output.Register(cmd)
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&e.DryRun, "dry-run", false, "only report what would be erased")
	cmd.Flags().BoolVar(&e.SkipUnfinished, "skip-unfinished", false, "skip events and commands that are not handled yet")
	cmd.Flags().StringVar(&e.Reason, "reason", "", "reason, for the audit log")
	settings.CommandLineOnly(cmd, "yes", "dry-run", "skip-unfinished", "reason")
	return cmd
}

func printErasure(w io.Writer, report admin.Erasure, dryRun bool) error {
	count, unfinished := "ERASED", "Unfinished when the erasure began"
	if dryRun {
		count, unfinished = "FOUND", "Not handled yet"
	}
	table := operate.NewTable(w, "PLACE", count)
	for _, p := range report.Places {
		if p.Error != "" {
			table.Row(p.Name, "incomplete")
		} else {
			table.Row(p.Name, fmt.Sprint(p.Count))
		}
	}
	err := table.Flush()
	list := func(title string, lines []string) {
		for i, line := range lines {
			if i == 0 {
				fmt.Fprintf(w, "\n%s:\n", title)
			}
			fmt.Fprintln(w, " ", operate.Printable(line))
		}
	}
	list(unfinished, report.Unfinished)
	list("Other outboxes have events of this aggregate; run the command on their databases too", report.OtherOutboxes)
	list("Not reached", report.NotReached)
	return err
}
