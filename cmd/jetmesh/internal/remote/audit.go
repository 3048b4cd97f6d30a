package remote

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/quantity"
)

// newAudit returns `jetmesh audit`. Without a subcommand it acts like `audit ls`.
func newAudit(s *settings.Settings) *cobra.Command {
	cmd := newAuditList(s, "audit")
	s.Admin.Register(cmd.PersistentFlags())
	completeOutput(cmd)
	cmd.AddCommand(newAuditList(s, "ls"))
	return cmd
}

func newAuditList(s *settings.Settings, use string) *cobra.Command {
	var p paging
	var file exportFlags
	var actor, target, outcome string
	var since, until operate.TimeFlag
	outcomes := []string{"ok", "refused", "failed"}
	cmd := &cobra.Command{Use: use, Short: "List operators' actions and their outcomes, newest first", Args: settings.CheckArgs(cobra.NoArgs)}
	withAPI(s, cmd, func(c *adminCall, _ []string) error {
		if strings.HasPrefix(target, endpointPrefix) {
			var err error
			if target, err = c.endpoints.id(target); err != nil {
				return err
			}
		}
		q := client.ListAuditParams{Actor: actor, Target: target, Outcome: client.ListAuditParamsOutcome(outcome),
			From: since.Time, To: until.Time}
		if file.isSet() {
			return export(c, file, q, c.ExportAudit)
		}
		return listing[client.AuditEntry]{
			plural: "audit records",
			fetch: func(ctx context.Context, p paging) (any, error) {
				q.Limit, q.Cursor = p.limit, p.cursor
				return c.ListAudit(ctx, q)
			},
			header: []string{"TIME", "ACTOR", "ACTION", "TARGET", "OUTCOME", "CODE", "FROM", "REASON", "TARGET NAME"},
			shown: []operate.Column{operate.Whole("TIME").As("AGE"), operate.Cut("ACTOR", 10), operate.Cut("ACTION", 20), operate.Cut("TARGET", 36), operate.Cut("OUTCOME", 20),
				operate.Cut("REASON", 12).Optional(1), operate.Cut("CODE", 20).Optional(2), operate.Cut("FROM", 15).Optional(3)},
			row: func(e client.AuditEntry) []any {
				if e.Count > 1 { // one entry counts many refused unauthenticated requests, and has no reason
					e.Reason = quantity.Number(e.Count) + " requests"
				}
				if !e.MovedTo.IsZero() {
					e.Reason = strings.TrimSuffix("from "+operate.Time(e.MovedFrom)+" to "+operate.Time(e.MovedTo)+": "+e.Reason, ": ")
				}
				if e.DryRun {
					e.Code = cmp.Or(e.Code, "preview")
				}
				target := operate.DualText{Terminal: cmp.Or(e.TargetName, e.Target), Piped: e.Target}
				return []any{e.At, e.Actor, e.Action, target, operate.State(string(e.Outcome), string(e.Outcome)), e.Code, e.Remote, e.Reason, e.TargetName}
			},
		}.run(c, p)
	})
	p.register(cmd)
	file.register(cmd)
	cmd.Flags().StringVar(&actor, "actor", "", "only actions by the token with this name")
	cmd.Flags().StringVar(&target, "target", "", "only actions on this id, or on endpoint:NAME")
	cmd.Flags().StringVar(&outcome, "outcome", "", "only actions with this outcome: "+joinWithOr(outcomes))
	cmd.Flags().Var(&since, "since", "at or after this time (from): 2026-01-31T08:00:00Z, or how long ago, 90m or 7d")
	cmd.Flags().Var(&until, "until", "before this time (to), in the same form")
	settings.CommandLineOnly(cmd, "actor", "target", "outcome", "since", "until")
	completeValues(cmd, "outcome", outcomes...)
	return cmd
}
