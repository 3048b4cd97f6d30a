package doctor

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"jetmesh/internal/diagnose/health"
	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/pg/pgrights"
)

// causes are the checks whose errors stop the flow of events. Each may be the cause of the later ones.
var causes = []string{
	"postgres.connection", "postgres.version", "postgres.disk", "postgres.standby", "postgres.locks", "postgres.row_security", "schema.migrations",
	"nats.connection", "nats.server", "streams.writes", "streams.replicas", "streams.configuration", "nats.storage", "streams.state", "process.failing",
}

// consequences are the checks that also fail if one of the causes does.
var consequences = []string{"relay.lease", "outbox.unpublished", "outbox.unsettled", "outbox.stalled", "outbox.scheduled", "topics.waiting", "outboxes.unread"}

// causeRank is lower for the finding that may explain another. It is len(causes) for a finding that explains none.
func causeRank(f Finding) int {
	if i := slices.Index(causes, f.Check); i >= 0 && f.Level == Error {
		return i
	}
	return len(causes)
}

// putCausesFirst moves the causes to the top, and refers their consequences to the first.
func putCausesFirst(findings []Finding) {
	slices.SortStableFunc(findings, func(a, b Finding) int { return cmp.Compare(causeRank(a), causeRank(b)) })
	for i, f := range findings {
		first := slices.IndexFunc(findings, func(cause Finding) bool { return explains(cause, f) })
		if first >= 0 {
			findings[i].Advice = "see " + findings[first].Check + " first: this may be its consequence"
		}
	}
}

func explains(cause, f Finding) bool {
	switch {
	case causeRank(cause) == len(causes) || f.Level == OK:
		return false
	case cause.Check == "postgres.row_security":
		return f.Check == "schema.migrations"
	case f.Check == "postgres.locks":
		return cause.Check == "postgres.standby"
	case f.Check == "process.failing":
		return cause.Check == "nats.server" || cause.Check == "streams.writes" || cause.Facts["missing"] == true
	case cause.Check == "process.failing":
		return cause.Facts["role"] == lasterror.Relay && slices.Contains(consequences, f.Check)
	}
	return slices.Contains(consequences, f.Check) && (f.Check != "relay.lease" || StopsRelay(cause.Check))
}

// StopsRelay reports whether an error of a check leaves an outbox without an active relay. A relay that only waits for
// room keeps its lease.
func StopsRelay(check string) bool {
	return slices.Contains(causes, check) && !slices.Contains([]string{"streams.state", "nats.storage", "postgres.row_security"}, check)
}

// Outages runs the few checks that find outages which the overview cannot see itself. Its report has only such findings,
// and for each check that got no answer in time, one with the fact "unanswered".
func Outages(ctx context.Context, cfg Config) Report {
	e := &examination{Config: cfg.withDefaults(), onlyOutages: true}
	defer e.close()
	findings := slices.DeleteFunc(e.servers(ctx), func(f Finding) bool {
		return !f.outage && f.Facts["unanswered"] == nil && (f.unchecked || causeRank(f) == len(causes))
	})
	putCausesFirst(findings)
	return newReport(findings)
}

// findsOutages reports whether [Outages] runs a check.
func findsOutages(c check) bool {
	return slices.Contains(causes, c.name) || slices.Contains([]string{"admin.backup", "postgres.grants", "outbox.skipped", "outbox.tenant_header", "sagas", "subscription.programs", "subscription.change", "jobs.stalled"}, c.name)
}

// IsOfNATS reports whether a check is about NATS, which all outboxes share.
func IsOfNATS(check string) bool {
	area, _, _ := strings.Cut(check, ".")
	return slices.Contains([]string{"nats", "streams", "subscription", "jobs"}, area)
}

// checkFailingProcesses reports the processes that keep failing, with their last errors.
var checkFailingProcesses = check{"process.failing", func(ctx context.Context, e *examination) (findings []Finding, err error) {
	var reports []lasterror.Report
	if e.m != nil {
		reports, err = subhealth.ErrorsInNATS(ctx, e.m)
	}
	if !e.tableLocked {
		inTable, tableErr := subhealth.ErrorsInTable(ctx, e.db, e.Schema)
		reports = append(reports, inTable...)
		err = cmp.Or(err, tableErr)
	}
	for _, r := range lasterror.Fold(reports) {
		f := ok("%s", r.Text()).level(Error, "%s", r.Remedy).fact("instance", r.Instance).fact("role", r.Role).fact("error", r.Error).fact("since", r.Since)
		if r.Role == lasterror.Relay && e.db != nil && !r.IsRelayOf(health.OutboxOf(e.db, e.Schema)) {
			f.Level = Warning // the exit code covers one outbox
		}
		findings = append(findings, f)
	}
	return findings, err
}}

// checkLostDocuments ignores the errors of servers, which other checks report.
var checkLostDocuments = check{"admin.backup", func(ctx context.Context, e *examination) ([]Finding, error) {
	if e.Lost == nil || e.db == nil || e.m == nil || e.tableLocked {
		return nil, nil
	}
	n, err := e.Lost(ctx, e.db, e.m)
	if pgrights.DescribeDenial(err) != "" {
		return []Finding{ok("not checked: this user may not read the copy of tokens, rules and endpoints; `jetmesh overview` names their loss")}, nil
	}
	if n > 0 {
		return []Finding{ok("NATS has lost %d tokens, notification rules or webhook endpoints, or their latest changes: they do nothing, or work as they did earlier", n).
			level(Warning, "run `jetmesh topology restore`").fact("lost", n).stopsWork()}, nil
	}
	return nil, nil
}}
