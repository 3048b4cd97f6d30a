package direct

import (
	"context"
	"fmt"
	"io"

	"jetmesh/cmd/jetmesh/internal/operate"
)

// The announcement of an action outlasts a loss of all sagas.
const runsSagas = `select exists (select from {{schema}}.saga_step) or exists (select from {{schema}}.saga_relay)`

// warnOfLostSagas can list none, because only the called systems still know them.
func (c *recoverCall) warnOfLostSagas(ctx context.Context) error {
	since := c.opts.Since
	if since.IsZero() {
		since = c.report.WentBackTo
	}
	if since.IsZero() && !c.report.Needed() {
		return nil
	}
	var runs bool
	if err := c.op.DB.QueryRow(ctx, c.op.Schema.SQL(runsSagas)).Scan(&runs); err != nil {
		return fmt.Errorf("look for sagas: %w", err)
	}
	if !runs {
		return nil
	}
	period := "of the lost period"
	if !since.IsZero() {
		period = "from after " + operate.Time(since)
	}
	c.lostSagas = "Sagas " + period + " may be lost, with their calls still in effect. A repeated request, or a handler without a Work.ID, " +
		"may make those calls a second time, with new keys. The runbook's section \"Lost sagas\" says how to find them."
	c.report.Warnings = append(c.report.Warnings, c.lostSagas)
	return nil
}

func (c *recoverCall) printLostSagas(w io.Writer) {
	inPlan := c.dryRun && c.report.Needed()
	if c.lostSagas != "" && !inPlan {
		say(w, "Warning: %s", c.lostSagas)
	}
}
