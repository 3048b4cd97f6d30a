package notify

import (
	"cmp"
	"context"
	"fmt"
	"net/url"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/eventstate"
	"jetmesh/internal/text/quantity"
	"jetmesh/saga"
)

// With RetryFor, an outage exhausts no command and kills no saga for hours. It gets an incident of its own, so that one
// about older exhausted work does not delay its alert.

// retriesPrefix begins the key and the name of such an incident.
const retriesPrefix = "retries of "

var retryWordings = map[string]alertWording{
	SourceCommandFailed: {unit: "command", openTitle: "Retrying %[2]s that failed in %[1]s", resolvedTitle: "%s no longer retries failing commands"},
	SourceSagaDead:      {unit: "saga", openTitle: "The undo keeps failing for %[2]s of %[1]s", resolvedTitle: "%s no longer retries failing undos"},
}

func (s *survey) failingCommandProblems() (problems []problem) {
	for _, g := range s.cfg.Commands.Failing() {
		c := &g.Sample
		problems = append(problems, problem{
			Key: retriesPrefix + c.Consumer, Name: retriesPrefix + c.Consumer, ID: c.Type, Consumers: []string{c.Consumer}, Type: c.Type,
			Advice: "fix the cause. The commands are retried until RetryFor ends, and need no replay.\njetmesh commands ls --status failing --subscriber " + c.Consumer,
			Cause: Cause{
				Text: quantity.Grouped(g.Total, "command") + " of type " + c.Type, Count: g.Total, Since: g.Since.UTC(),
				Sample: sampleOf(c.AggregateType, c.AggregateID, cmp.Or(s.hide("", c.ErrorMessage), c.ErrorCode)),
				Link:   s.link(url.Values{"status": {"failed"}, "consumer": {c.Consumer}, "commandType": {c.Type}}, "commands"),
			},
		})
	}
	return problems
}

const retryingSagas = `
select g.name, g.total, g.since, coalesce((
	select 'step ' || s.code || ': ' || s.error from {{schema}}.saga_step s
	where s.saga_id = g.latest and s.state in ('FAILED', 'COMPENSATING') and s.error is not null order by s.seq desc limit 1
), '')
from (
	select name, count(*) as total, min(created_at) as since, (array_agg(id order by created_at desc))[1] as latest from {{schema}}.saga
	where ` + eventstate.FailingSagaSQL + `
	group by name order by since limit 100
) g`

func (s *survey) findRetryingSagas(ctx context.Context, f *findings) error {
	rows, err := s.db().Query(ctx, s.cfg.Schema.SQL(retryingSagas))
	if err != nil {
		return fmt.Errorf("notify: count failing sagas: %w", err)
	}
	var name string
	var c Cause
	_, err = pgx.ForEachRow(rows, []any{&name, &c.Count, &c.Since, &c.Sample}, func() error {
		c.Text = quantity.Grouped(c.Count, "saga") + " not undone yet"
		c.Sample = shortLine(c.Sample)
		c.Since = c.Since.UTC()
		c.Link = s.link(url.Values{"outcome": {saga.OutcomeAborting}, "name": {name}}, "sagas")
		f.Problems = append(f.Problems, problem{
			Cause: c, Source: SourceSagaDead, Key: retriesPrefix + name, Name: retriesPrefix + shortLine(name), Type: name,
			Advice: "fix the cause. The undos are retried until RetryFor ends, and need no replay.\njetmesh sagas ls --outcome aborting",
		})
		return nil
	})
	if err != nil {
		return fmt.Errorf("notify: count failing sagas: %w", err)
	}
	return nil
}
