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
	"jetmesh/internal/text/quantity"
)

// A harm is a set of things that an error does to the rest of the mesh.
type harm uint8

const (
	delaysEvents harm = 1 << iota
	endsLease         // a relay that only waits for room keeps its lease
	failsProcesses
	holdsLocks
	hidesMigrations

	stopsRelay = delaysEvents | endsLease
)

// A cause is a check whose error may explain the findings of others.
type cause struct {
	check string
	harm  harm // of each of its errors; a finding may add its own
}

// causes are in the order in which they may explain one another.
var causes = []cause{
	{"postgres.connection", stopsRelay},
	{"postgres.version", stopsRelay},
	{"postgres.disk", stopsRelay},
	{"postgres.standby", stopsRelay | holdsLocks},
	{"postgres.locks", stopsRelay},
	{"postgres.row_security", hidesMigrations},
	{"schema.migrations", stopsRelay},
	{"nats.connection", stopsRelay},
	{"nats.server", stopsRelay | failsProcesses},
	{"streams.writes", stopsRelay | failsProcesses},
	{"streams.replicas", stopsRelay},
	{"streams.configuration", stopsRelay},
	{"nats.storage", delaysEvents},
	{"streams.state", delaysEvents},
	{"process.failing", 0},
}

// symptoms has the harm that each check may show.
var symptoms = map[string]harm{
	"schema.migrations":  hidesMigrations,
	"postgres.locks":     holdsLocks,
	"process.failing":    failsProcesses,
	"relay.lease":        endsLease,
	"outbox.unpublished": delaysEvents,
	"outbox.unsettled":   delaysEvents,
	"outbox.stalled":     delaysEvents,
	"outbox.scheduled":   delaysEvents,
	"topics.waiting":     delaysEvents,
	"outboxes.unread":    delaysEvents,
}

func causeIndex(check string) int {
	return slices.IndexFunc(causes, func(c cause) bool { return c.check == check })
}

// causeRank is lower for the finding that may explain another. It is len(causes) for a finding that explains none.
func causeRank(f Finding) int {
	if i := causeIndex(f.Check); i >= 0 && f.Level == Error {
		return i
	}
	return len(causes)
}

// isDoneBy reports whether a finding does any of the harm.
func (h harm) isDoneBy(f Finding) bool {
	i := causeRank(f)
	return i < len(causes) && (causes[i].harm|f.harm)&h != 0
}

// putCausesFirst moves the causes to the top, and refers their consequences to the first.
func putCausesFirst(findings []Finding) {
	slices.SortStableFunc(findings, func(a, b Finding) int { return cmp.Compare(causeRank(a), causeRank(b)) })
	for i, f := range findings {
		if first := slices.IndexFunc(findings, symptoms[f.Check].isDoneBy); first >= 0 && f.Level != OK {
			findings[i].cause = findings[first].Check
		}
	}
}

// StopsRelay reports whether every error of a check leaves an outbox without an active relay.
func StopsRelay(check string) bool {
	return endsLease.isDoneBy(Finding{Check: check, Level: Error})
}

// Outages runs the few checks that find outages which the overview cannot see itself. Its report has only such findings,
// and for each check that got no answer in time, one with the fact "unanswered".
func Outages(ctx context.Context, cfg Config) Report {
	e := &examination{Config: cfg.withDefaults(), onlyOutages: true}
	defer e.close()
	findings := slices.DeleteFunc(e.servers(ctx), func(f Finding) bool {
		return !f.outage && !f.unanswered && (f.unchecked || causeRank(f) == len(causes))
	})
	putCausesFirst(findings)
	finish(findings, "")
	return newReport(findings)
}

// findsOutages reports whether [Outages] runs a check.
func findsOutages(c check) bool {
	return causeIndex(c.name) >= 0 || slices.Contains([]string{"admin.backup", "admin.pauses", "postgres.grants", "outbox.skipped", "outbox.tenant_header", "sagas", "subscription.programs", "subscription.change", "jobs.stalled"}, c.name)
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
		if r.Role == lasterror.Relay {
			f.harm = stopsRelay
		}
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
		return []Finding{ok("NATS has lost %s, or their latest changes: they do nothing, or work as they did earlier",
			quantity.Phrase(n, "token, notification rule or webhook endpoint", "tokens, notification rules or webhook endpoints")).
			level(Warning, "run `jetmesh topology restore`").fact("lost", n).stopsWork()}, nil
	}
	return nil, nil
}}
