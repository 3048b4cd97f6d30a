package doctor

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/diagnose/overdue"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/obs/advice"
	"jetmesh/internal/recurring"
)

func overdueAdvice(groups []overdue.Group, flag string) string {
	byReason := map[string]string{
		overdue.KeyTaken: "cancel the event with `jetmesh scheduled cancel" + flag + "`, and write it again with a new key",
		overdue.KeyHeld:  "end the transaction: see postgres.oldest_transaction",
		overdue.NotMoved: "run a relay with the grants that `jetmesh migrate grants` prints; or end the transaction that moves or cancels the event",
	}
	var remedies []string
	for _, g := range groups {
		remedies = append(remedies, byReason[g.Reason])
	}
	return strings.Join(remedies, "; ")
}

// checkScheduled reports overdue scheduled events.
var checkScheduled = check{"outbox.scheduled", func(ctx context.Context, e *examination) ([]Finding, error) {
	var groups []overdue.Group
	err := e.read(ctx, func(tx pgx.Tx) (err error) {
		groups, err = overdue.Find(ctx, tx, e.Schema)
		return err
	})
	if err != nil || len(groups) == 0 {
		return nil, err
	}
	e.onlyUnmoved = len(groups) == 1 && groups[0].Reason == overdue.NotMoved
	var found, ids []string
	var late time.Duration
	for _, g := range groups {
		found = append(found, fmt.Sprintf("%s has been due for %s: %s", g.Subject(), formatAge(g.Late), g.Why()))
		ids = append(ids, g.ID)
		late = max(late, g.Late)
	}
	return []Finding{ok("%s", strings.Join(found, "; ")).fact("overdueSeconds", seconds(late)).fact("eventIds", ids).
		warn(func(flag string) string { return overdueAdvice(groups, flag) })}, nil
}}

// holdsSchedule reports whether the outbox's due events wait for the repair of its database. Call it after checkSubscriptions.
func (e *examination) holdsSchedule() bool {
	return e.health != nil && subhealth.HoldsSchedule(e.health.Losses, e.sources.Owns)
}

// excuseHeldSchedule takes back the warning about due events that wait for a repair, which the restored subscribers report.
func (e *examination) excuseHeldSchedule(findings []Finding) {
	for i := range findings {
		if f := &findings[i]; f.Check == checkScheduled.name && e.onlyUnmoved && e.holdsSchedule() {
			f.Found = "due events wait for the repair of this database"
			f.excuse()
		}
	}
}

// maxMisleading bounds the findings if each customer has a schedule.
const maxMisleading = 20

var checkRecurring = check{"outbox.recurring", func(ctx context.Context, e *examination) (findings []Finding, err error) {
	var groups []recurring.Group
	var misleading []recurring.Misleading
	err = e.read(ctx, func(tx pgx.Tx) (err error) {
		groups, err = recurring.Troubles(ctx, tx, e.Schema)
		if err == nil {
			misleading, err = recurring.FindMisleading(ctx, tx, e.Schema)
		}
		return err
	})
	for _, g := range groups {
		f := ok("%s", g.Text()).fact("trouble", g.Trouble).fact("name", g.Name).fact("count", g.Count).warn(g.Remedy)
		if g.Trouble == recurring.Contested {
			f = f.advises(advice.ReplacedSchedule)
		}
		findings = append(findings, f)
	}
	for _, m := range misleading[:min(len(misleading), maxMisleading)] {
		findings = append(findings, ok("recurring event %s has the misleading expression %q", m.Name, m.Cron).
			fact("trouble", "misleading").fact("name", m.Name).fact("count", len(misleading)).level(Warning, "%s", m.Why).advises(advice.CronExpression))
	}
	return findings, err
}}
