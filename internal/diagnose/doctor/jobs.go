package doctor

import (
	"cmp"
	"context"

	"jetmesh/internal/text/quantity"
	"jetmesh/internal/upkeep"
)

const maxListedJobs = 20

// checkJobs reports bulk jobs, of any outbox, that make no progress. It is skipped unless the NATS user may read jobs,
// as the admin role may.
var checkJobs = check{"jobs.stalled", func(ctx context.Context, e *examination) ([]Finding, error) {
	if !e.mayRead(ctx, "KV_"+e.m.Names.AdminBucket()) {
		return nil, nil
	}
	jobs, err := upkeep.StalledJobs(ctx, e.m, upkeep.JobStalledAfter)
	var findings []Finding
	for _, j := range jobs[:min(len(jobs), maxListedJobs)] {
		f := stalledJobFinding(j).fact("kind", j.Kind).fact("source", j.Outbox).fact("stalledSeconds", seconds(j.StalledFor))
		f.Subject = j.ID
		findings = append(findings, f)
	}
	if more := len(jobs) - maxListedJobs; more > 0 {
		findings = append(findings, ok("and %s", quantity.Of(more, "more job")).level(Warning, "`jetmesh jobs ls` lists all"))
	}
	return findings, err
}}

func stalledJobFinding(j upkeep.StalledJob) Finding {
	outbox := "its outbox"
	if j.Outbox != "" {
		outbox = "outbox " + cmp.Or(j.OutboxName, j.Outbox)
	}
	if j.Held {
		return ok("a %s job has retried one step for %s", j.Kind, formatAge(j.StalledFor)).
			level(Warning, "see \"job cannot continue\" in the log of the admin server of %s", outbox).stopsWork()
	}
	return ok("a %s job has waited for %s: no admin server of %s runs it", j.Kind, formatAge(j.StalledFor), outbox).
		level(Warning, "run `jetmesh serve` with the role admin on that database; if the database has moved, `jetmesh outbox adopt`; "+
			"if it is gone, `jetmesh jobs cancel %s`", j.ID)
}
