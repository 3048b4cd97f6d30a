package direct

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/remote"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/operator"
	"jetmesh/internal/text/quantity"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func newErase(s *settings.Settings) *cobra.Command {
	var e admin.Eraser
	var yes, everywhere bool
	cmd := &cobra.Command{Use: "erase AGGREGATE_TYPE AGGREGATE_ID", Short: "Forget a person: erase the payloads and headers of one aggregate", Args: settings.CheckArgs(cobra.ExactArgs(2)),
		Long: `Erase the payloads, headers and error texts of one aggregate from the outbox and from NATS. Ids,
tenants, keys, types, times and statuses stay. The report names what jetmesh cannot reach.

It needs the URLs of Postgres, as the schema's owner, and of NATS, as admin. It cannot be undone,
and may be repeated. It exits with 5 and erases nothing if work is unfinished, or if several tenants
have the aggregate and --tenant names none. It exits with 6 if it has erased only a part.

With --all-outboxes or --outbox NAME, the admin servers erase, each in a job. That needs no URLs
but the admin server's, and a token with the permission outbox:aggregate:erase.`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			action := client.EraseAction{AggregateType: args[0], AggregateId: args[1], Tenant: e.Tenant, SkipUnfinished: e.SkipUnfinished, DryRun: e.DryRun, Reason: e.Reason}
			switch chosen := cmd.Flags().Changed("outbox"); {
			case chosen && (everywhere || s.Admin.Outbox == "" || s.Admin.Outbox == client.AllOutboxes):
				return settings.NewUsageError(errors.New("give either --all-outboxes, or --outbox with one name"))
			case everywhere:
				return eraseInOutboxes(s, cmd, client.AllOutboxes, action, yes)
			case chosen:
				return eraseInOutboxes(s, cmd, s.Admin.Outbox, action, yes)
			}
			if e.DB, err = s.Pool(cmd.Context(), 2); err != nil {
				return err
			}
			defer e.DB.Close()
			e.Schema = outbox.Schema(s.Schema)
			if !yes && !e.DryRun {
				if err := confirmErasure(s, cmd, e, args[0], args[1]); err != nil {
					return err
				}
			}
			return withMeshAndExitCodes(s, cmd, func(ctx context.Context, m *mesh.Mesh) error {
				e.Mesh = m
				e.By = shellActor()
				report, err := e.Erase(ctx, args[0], args[1])
				if err == nil && !e.DryRun {
					markAudited(cmd)
				}
				switch {
				case errors.Is(err, admin.ErrUnfinished) && e.SkipUnfinished, errors.Is(err, admin.ErrSeveralTenants):
					return operate.Conflict("nothing was erased: " + err.Error())
				case errors.Is(err, admin.ErrUnfinished):
					return operate.Conflict(fmt.Sprintf("nothing was erased: %s not handled yet, waiting for %s. --dry-run lists the ids. Wait, replay exhausted ones, or skip them with --skip-unfinished",
						quantity.GroupedPhrase(len(report.Unfinished), "event or command is", "events or commands are"), firstFew(report.WaitingFor)))
				case report.Places == nil:
					return err
				case err != nil:
					err = operate.Partial("partly erased, run the command again: " + err.Error())
				}
				op := operator.Operator{DB: e.DB, Schema: operator.Schema(e.Schema), Mesh: e.Mesh}
				if s.Admin.Output == "json" {
					return cmp.Or(err, printErasureJSON(ctx, cmd.OutOrStdout(), op, report))
				}
				defer nameOtherOutboxes(ctx, cmd.OutOrStdout(), op, "--all-outboxes erases the aggregate in all of them.")
				return cmp.Or(err, printErasure(cmd.OutOrStdout(), report, e.DryRun))
			})
		}}
	remote.AddAPIFlags(s, cmd).PreRunE = func(*cobra.Command, []string) error { return s.Admin.Output.Check() }
	cmd.Flags().BoolVar(&everywhere, "all-outboxes", false, "erase in every outbox of the mesh, through the admin API")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&e.DryRun, "dry-run", false, "only report what would be erased")
	cmd.Flags().BoolVar(&e.SkipUnfinished, "skip-unfinished", false, "skip events and commands that are not handled yet")
	cmd.Flags().StringVar(&e.Reason, "reason", "", "reason, for the audit log")
	cmd.Flags().StringVar(&e.Tenant, "tenant", "", "erase this tenant's aggregate, and spare all other tenants")
	settings.CheckEmpty(cmd, "tenant")
	settings.CommandLineOnly(cmd, "tenant", "all-outboxes", "yes", "dry-run", "skip-unfinished", "reason")
	return cmd
}

func firstFew(items []string) string {
	const shown = 3
	if len(items) <= shown {
		return strings.Join(items, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:shown], ", "), len(items)-shown)
}

// confirmErasure shows the warnings of a dry run, and then asks.
func confirmErasure(s *settings.Settings, cmd *cobra.Command, e admin.Eraser, aggregateType, aggregateID string) error {
	err := withMeshAndExitCodes(s, cmd, func(ctx context.Context, m *mesh.Mesh) error {
		e.Mesh = m
		e.DryRun = true
		report, err := e.Erase(ctx, aggregateType, aggregateID)
		printList(cmd.ErrOrStderr(), "Warning", report.Warnings)
		if errors.Is(err, admin.ErrSeveralTenants) {
			return operate.Conflict("nothing was erased: " + err.Error())
		}
		return err
	})
	if err != nil {
		return err
	}
	return confirm(cmd, fmt.Sprintf("Erase the payloads and headers of %s permanently?", nameAggregate(aggregateType, aggregateID, e.Tenant)))
}

func nameAggregate(aggregateType, aggregateID, tenant string) string {
	if tenant == "" {
		return fmt.Sprintf("%q %q", aggregateType, aggregateID)
	}
	return fmt.Sprintf("%q %q of tenant %q", aggregateType, aggregateID, tenant)
}

// printErasureJSON prints a report with the outboxes that it leaves out. Its field otherOutboxes has only those with
// events of the aggregate in NATS.
func printErasureJSON(ctx context.Context, w io.Writer, op operator.Operator, report admin.Erasure) error {
	result := struct {
		admin.Erasure
		NotCovered []string `json:"outboxesNotCovered,omitempty"`
		Error      string   `json:"otherOutboxesError,omitempty"`
	}{Erasure: report}
	var err error
	result.NotCovered, err = otherOutboxes(ctx, op)
	if err != nil {
		result.Error = err.Error()
	}
	return settings.PrintJSON(w, result)
}

func printErasure(w io.Writer, report admin.Erasure, dryRun bool) error {
	count, unfinished := "ERASED", "Unfinished when the erasure began"
	if dryRun {
		count = "FOUND"
		unfinished = "Not handled yet"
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
	printList(w, unfinished, report.Unfinished)
	printList(w, "Waiting for", report.WaitingFor)
	printList(w, "Other outboxes have events of this aggregate; run the command on their databases too. If one is gone, retire it and erase again", report.OtherOutboxes)
	printList(w, "Not reached", report.NotReached)
	printList(w, "Warning", report.Warnings)
	return err
}
