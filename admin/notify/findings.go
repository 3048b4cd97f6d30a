package notify

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/action"
	"jetmesh/internal/flows/flowstore"
	"jetmesh/internal/operator"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/text/quantity"
	"jetmesh/outbox"
	"jetmesh/saga"
)

const (
	findingsKey     = "findings." // prefix of the bucket key; findings.Key follows
	findingsMaxAge  = 3 * time.Minute
	findingsTTL     = 7 * 24 * time.Hour // how long the findings of a decommissioned database are kept
	findingsTimeout = 20 * time.Second
	maxGroups       = 300 // limit on groups of failed events: the document must fit a NATS message

	relayMissingAfter = time.Minute // how long a missing relay is tolerated
)

// findings are the problems in one outbox's tables. Notifiers share them through the bucket, so that a consumer that
// fails for the events of ten databases is one incident.
type findings struct {
	Key      string    `json:"key"`  // digest of Home and the source id: cloned servers may share a Home
	Home     string    `json:"home"` // digest of server, database and schema
	Name     string    `json:"name"`
	Sources  []string  `json:"sources"`
	Original []string  `json:"original,omitempty"` // if this outbox is a copy, the source ids of the original
	At       time.Time `json:"at"`
	Problems []problem `json:"problems,omitempty"`
	Partial  bool      `json:"partial,omitempty"` // groups beyond maxGroups were left out
}

func (f *findings) stale(now time.Time) bool { return now.Sub(f.At) > findingsMaxAge }

// replacedBy reports whether other is the same outbox under a new key, because it was restored elsewhere, adopted, or
// assigned its first source id. Servers made from one image share a Home, so that decides alone only without an id.
func (f *findings) replacedBy(other *findings, now time.Time) bool {
	switch {
	case !other.At.After(f.At):
		return false
	case len(f.Sources) > 0:
		return f.stale(now) && other.stemsFrom(f.Sources[0])
	case len(f.Original) > 0 && !f.stale(now): // a detached copy keeps no id, so it must wait until f is stale
		return other.Home == f.Home && other.stemsFrom(f.Original[len(f.Original)-1])
	}
	return other.Home == f.Home
}

// stemsFrom reports whether the outbox has a source id, or is a copy of the outbox that had it.
func (f *findings) stemsFrom(source string) bool {
	return slices.Contains(f.Sources, source) || slices.Contains(f.Original, source)
}

// readFindings loads the findings of all outboxes.
func (s *survey) readFindings(ctx context.Context) error {
	if err := s.view.catchUp(ctx, farFuture); err != nil {
		return err
	}
	var all []*findings
	for _, data := range s.view.documentsUnder(findingsKey) {
		if f := new(findings); json.Unmarshal(data, f) == nil && s.now.Sub(f.At) < findingsTTL {
			all = append(all, f)
		}
	}
	for _, f := range all {
		if !slices.ContainsFunc(all, func(other *findings) bool { return f.replacedBy(other, s.now) }) {
			f.hideSamples(s.hide) // stored samples may have hidden fields
			s.outboxes = append(s.outboxes, *f)
		}
	}
	return nil
}

func (s *survey) outboxProblems(source string) (found surveyResult) {
	for _, o := range s.outboxes {
		for _, p := range o.Problems {
			if p.Source != source {
				continue
			}
			p.stale = o.stale(s.now)
			if len(s.outboxes) > 1 && source != SourceRelayStalled {
				p.Text += " (" + o.Name + ")"
			}
			found.problems = append(found.problems, p)
		}
	}
	return found
}

func (s *survey) db() readcommitted.DB { return readcommitted.DB{Pool: s.cfg.DB} }

// shareFindings reads this notifier's outbox, if it has one, and stores what it finds.
func (s *survey) shareFindings(ctx context.Context) error {
	if s.cfg.DB == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, findingsTimeout)
	defer cancel()
	schema := s.cfg.Schema
	var home, database string
	if err := s.db().QueryRow(ctx, schema.SQL(`select {{schema}}.home(), current_database()`)).Scan(&home, &database); err != nil {
		return fmt.Errorf("notify: identify the outbox: %w", err)
	}
	sources, err := operator.Schema(schema).Sources(ctx, s.db())
	if err != nil {
		return err
	}
	names := s.namesBySource()
	f := &findings{
		Key: digest(home, string(schema), sources.Source), Home: digest(home, string(schema)), Original: sources.Original, At: s.now,
		Name: "outbox " + cmp.Or(names[sources.Source], database+"."+string(schema)),
	}
	if sources.Source != "" {
		f.Sources = append([]string{sources.Source}, sources.Former...)
	}
	s.ownKey = f.Key
	revision := s.view.document(findingsKey + f.Key).revision // read first, so that our findings cannot overwrite newer ones
	for _, find := range []func(context.Context, *findings) error{s.findEvents, s.findSagas, s.findRetryingSagas, s.findFlows, s.findWaiting, s.findRelay} {
		if err := find(ctx, f); err != nil {
			return err
		}
	}
	if name := names[sources.Source]; name != "" && len(names) > 1 {
		for i := range f.Problems {
			f.Problems[i].pointTo(name)
		}
	}
	f.hideSamples(s.hide)
	_, err = s.putDocument(ctx, findingsKey+f.Key, f, revision, findingsTTL)
	return err
}

func (s *survey) findEvents(ctx context.Context, f *findings) error {
	groups, err := s.failureGroups(ctx)
	if err != nil || len(groups) == 0 {
		return err
	}
	if len(groups) > maxGroups {
		f.Partial = groups[maxGroups].Exhausted > 0
		groups = groups[:maxGroups]
	}
	samples, err := s.samples(ctx, groups)
	if err != nil {
		return fmt.Errorf("notify: read samples of failed events: %w", err)
	}
	for _, g := range groups {
		p := failedEventsProblem(g.Consumer, g.EventType, g.Fingerprint, g.Exhausted, g.FirstSeenAt)
		filter := url.Values{"fingerprint": {g.Fingerprint}}
		if g.Fingerprint == "" {
			filter = url.Values{"consumer": {g.Consumer}, "eventType": {g.EventType}}
		}
		p.Sample = samples[g.Sample]
		p.Link = s.link(filter, "failures")
		p.Advice = "fix the cause, then replay or skip the events.\njetmesh events replay --exhausted --subscriber " + g.Consumer
		if g.ErrorCode == action.CodeClash {
			p.Advice = "compare each event with the earlier one that had its key, then replay or skip it.\njetmesh recover"
		}
		f.Problems = append(f.Problems, p)
	}
	return nil
}

// failureGroups returns the groups of failed events, those with the most exhausted events first. If there are too many,
// as when each error names a customer, it groups by consumer and type instead of by error.
func (s *survey) failureGroups(ctx context.Context) ([]operator.FailureGroup, error) {
	needsNobody := func(g operator.FailureGroup) bool { return g.Status != outbox.StatusFailed || g.Planned == g.Total }
	byError, _, err := operator.Schema(s.cfg.Schema).FailureGroups(ctx, s.cfg.DB, operator.GroupFilter{})
	byError = slices.DeleteFunc(byError, needsNobody)
	if err != nil || len(byError) <= maxGroups || byError[maxGroups].Exhausted == 0 {
		return byError, err
	}
	samples := map[[2]string]string{}
	for _, g := range slices.Backward(byError) {
		samples[[2]string{g.Consumer, g.EventType}] = g.Sample
	}
	byType, err := operator.Schema(s.cfg.Schema).FailureSummary(ctx, s.cfg.DB, operator.GroupFilter{})
	for i, g := range byType {
		byType[i].Sample = samples[[2]string{g.Consumer, g.EventType}]
	}
	slices.SortStableFunc(byType, func(a, b operator.FailureGroup) int { return b.Exhausted - a.Exhausted })
	return slices.DeleteFunc(byType, needsNobody), err
}

const sampleEvents = `
select id::text, aggregate_type, aggregate_id, coalesce(nullif(error_message, ''), error_code, '')
from {{schema}}.outbox where id = any($1::text[]::uuid[])`

// samples returns a short description of each group's sample event, by event id.
func (s *survey) samples(ctx context.Context, groups []operator.FailureGroup) (map[string]string, error) {
	var ids []string
	for _, g := range groups {
		if g.Sample != "" && g.Exhausted > 0 {
			ids = append(ids, g.Sample)
		}
	}
	rows, err := s.db().Query(ctx, s.cfg.Schema.SQL(sampleEvents), ids)
	if err != nil {
		return nil, err
	}
	samples := map[string]string{}
	var id, kind, aggregate, failure string
	_, err = pgx.ForEachRow(rows, []any{&id, &kind, &aggregate, &failure}, func() error {
		samples[id] = sampleOf(kind, aggregate, failure)
		return nil
	})
	return samples, err
}

// The redundant condition outcome <> 'committed' makes Postgres use the partial index saga_outcome.
const deadSagas = `
select g.name, g.total, g.since, coalesce((
	select 'step ' || s.code || ': ' || s.error from {{schema}}.saga_step s
	where s.saga_id = g.latest and s.state in ('DEAD', 'FAILED') and s.error is not null order by s.seq desc limit 1
), (select h.cause from {{schema}}.saga h where h.id = g.latest), '')
from (
	select name, count(*) as total, min(coalesce(settled_at, updated_at)) as since, (array_agg(id order by created_at desc))[1] as latest
	from {{schema}}.saga where outcome <> 'committed' and outcome = 'dead' group by name order by since limit 100
) g`

func (s *survey) findSagas(ctx context.Context, f *findings) error {
	rows, err := s.db().Query(ctx, s.cfg.Schema.SQL(deadSagas))
	if err == nil {
		var name string
		var c Cause
		_, err = pgx.ForEachRow(rows, []any{&name, &c.Count, &c.Since, &c.Sample}, func() error {
			c.Text = quantity.Grouped(c.Count, "dead saga")
			c.Sample = shortLine(c.Sample)
			c.Since = c.Since.UTC()
			c.Link = s.link(url.Values{"outcome": {saga.OutcomeDead}, "name": {name}}, "sagas")
			f.Problems = append(f.Problems, problem{
				Cause: c, Source: SourceSagaDead, Key: "saga " + name, Name: shortLine(name), Type: name,
				Advice: "fix the step and replay the sagas, or undo the step by hand and skip it.\njetmesh sagas ls --outcome dead",
			})
			return nil
		})
	}
	if err != nil {
		return fmt.Errorf("notify: count dead sagas: %w", err)
	}
	return nil
}

// findFlows reports dead and flagged flows under the source of dead sagas. A stalled flow makes its outbox unhealthy, and
// an overdue one has the alert of its relay or its subscription.
func (s *survey) findFlows(ctx context.Context, f *findings) error {
	sum, err := flowstore.Store{DB: s.cfg.DB, Schema: s.cfg.Schema}.Summary(ctx)
	for _, g := range sum.Groups {
		name := g.Sample.Definition
		key, prefix := flowPrefix+name, flowPrefix
		advice := "fix the cause and retry the flows, or finish their work by hand and resolve them."
		switch g.Condition {
		case flowstore.Dead:
		case flowstore.Flagged:
			key += " (flagged)"
			prefix = flaggedFlowPrefix
			advice = "settle what each flow's error names, then resolve it."
		default:
			continue
		}
		sample := g.Why()
		if !g.Sample.Erased {
			sample = sampleOf(g.Sample.AggregateType, g.Sample.AggregateID, sample)
		}
		f.Problems = append(f.Problems, problem{
			Source: SourceSagaDead, Key: key, Name: prefix + name, Type: name, Advice: advice + "\njetmesh " + g.Command(),
			Cause: Cause{
				Text: quantity.Grouped(g.Count, g.Condition+" flow"), Count: g.Count, Since: g.Since().UTC(), Sample: sample,
				Link: s.link(url.Values{"state": {g.Condition}, "name": {name}}, "flows"),
			},
		})
	}
	return err
}

// findWaiting lists consumers whose events wait in the table. subscriptionProblems later drops the consumers that have
// an owner.
func (s *survey) findWaiting(ctx context.Context, f *findings) error {
	waiting, err := operator.Schema(s.cfg.Schema).WaitingConsumers(ctx, s.db())
	for _, w := range waiting {
		if w.Consumer == saga.DefaultDeadConsumer {
			continue // handling dead-saga events is optional, and dead sagas have their own alert
		}
		f.Problems = append(f.Problems, problem{
			Source: SourceSubscriptionUnserved, Key: w.Consumer, Name: w.Consumer, Consumers: []string{w.Consumer}, Early: w.Oldest < subhealth.UnservedAfter,
			Advice: "start the service of this subscriber. If its name is a mistake, skip the events.\njetmesh events ls --status waiting --subscriber " + w.Consumer,
			Cause: Cause{
				Text: quantity.Grouped(int(w.Rows), "event") + " for a subscriber that no service handles", Count: int(w.Rows), Since: s.now.Add(-w.Oldest),
				Link: s.link(url.Values{"status": {outbox.StatusPending}, "consumer": {w.Consumer}}, "events"),
			},
		})
	}
	return err
}
