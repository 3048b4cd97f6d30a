package topics

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/outboxname"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/retry"
	"jetmesh/internal/text/quantity"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
)

// repeatWarnings returns the warnings that apply with or without Reset: taps and webhook endpoints get the events
// again, the handlers write their events again, operators' edits and skips are lost, and events from several outboxes
// may arrive in another order.
func (o Operator) repeatWarnings(ctx context.Context, result *Rebuilt, owner meshtype.Durable) (warnings []string, err error) {
	listeners, err := o.listeners(ctx, result.Consumer)
	if err != nil {
		return nil, err
	}
	if len(listeners) > 0 {
		warnings = append(warnings, fmt.Sprintf("These taps and webhook endpoints of %s get its events again too: %s.", result.Consumer, joinFirstFew(listeners, ", ")))
	}
	stored, err := o.store().Get(ctx, result.Consumer)
	if err != nil {
		return nil, err
	}
	if marks := stored[0].Marks; marks.Wrote > marks.Emptied {
		warnings = append(warnings, "Its handlers write or publish events, and will do so again. Other subscribers then handle those twice. "+
			"A key made from d.PublishedID() prevents that only while the first event is kept, 7 days by default.")
	}
	if at := stored[0].Marks.EditedAt; at.After(result.Start) {
		warnings = append(warnings, fmt.Sprintf("Events that an operator has edited, the last on %s, arrive with their first payloads.", at.Format(time.DateOnly)))
	}
	if at := stored[0].Marks.SkippedAt; at.After(result.Start) {
		warnings = append(warnings, fmt.Sprintf("Events that an operator has skipped or marked as done, the last on %s, are delivered again.", at.Format(time.DateOnly)))
	}
	reports, err := o.store().NamedReports(ctx)
	sources := map[string][]string{} // by aggregate type
	for _, r := range reports {
		for _, eventType := range result.Types {
			if kind := r.Types[eventType].AggregateType; kind != "" && !slices.Contains(sources[kind], r.Name) {
				sources[kind] = append(sources[kind], r.Name)
			}
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(sources)) {
		if owner.Ordered && len(sources[kind]) > 1 {
			warnings = append(warnings, fmt.Sprintf("Events of one %.80s come from %s, and arrive in any order between these outboxes.", kind, joinFirstFew(sources[kind], ", ")))
		}
	}
	return warnings, err
}

// uncopiedWarning returns a warning if the logs hold events that were not copied for the consumer yet. A rebuild that
// does not start at the oldest event may skip some of them.
func (o Operator) uncopiedWarning(ctx context.Context, result *Rebuilt) ([]string, error) {
	reports, err := o.store().Reports(ctx)
	var lag int64
	for _, r := range reports {
		for _, n := range r.Consumers[result.Consumer].Lag {
			lag += n
		}
	}
	if lag == 0 || result.Start.IsZero() {
		return nil, err
	}
	return []string{fmt.Sprintf("%s had no copy yet. Those from before the start are not delivered.", quantity.Of(lag, "event"))}, err
}

// listeners returns the taps and webhook queues that get a consumer's events.
func (o Operator) listeners(ctx context.Context, consumer string) (names []string, err error) {
	all, err := engine.Of(o.Mesh).Registry.Taps(ctx)
	if err != nil {
		return nil, err
	}
	for _, own := range all.Of(consumer) {
		if own == taps.RouterConsumer(consumer) {
			continue
		}
		name, err := engine.Of(o.Mesh).Registry.ClaimedBy(ctx, own)
		if err != nil {
			return nil, err
		}
		names = append(names, cmp.Or(name, own))
	}
	queues, err := hookqueue.Of(o.Mesh).List(ctx)
	for name, q := range queues {
		if slices.Contains(q.Consumers, consumer) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// lossWarnings returns warnings about the events whose effects a reset removes for good, because they are not delivered
// again. handled lists the event types that the consumer has handlers for.
func (o Operator) lossWarnings(ctx context.Context, result *Rebuilt, s subscribers.Subscriber, handled []string, deadline time.Time) (warnings []string, err error) {
	result.Purged = []Purge{} // an outage may have ended an earlier try
	result.Unasked = nil
	reports, err := o.survey(ctx, result, deadline)
	if err != nil {
		return nil, err
	}
	warn := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }
	if result.Written > 0 {
		warn("Events that were written for %s are not sent again: at least %d.", result.Consumer, result.Written)
	} else if hasPurgedWritten(s, reports) {
		warn("Events that were written for %s are not sent again. Their rows were purged, so their number is unknown.", result.Consumer)
	}
	if s.Marks.Retired > s.Marks.Emptied {
		warn("An outbox that published events for %s was retired or forgotten, so its events are not sent again.", result.Consumer)
	}
	if unsent := slices.DeleteFunc(handled, func(t string) bool { return slices.Contains(result.Types, t) }); len(unsent) > 0 {
		warn("It handles %s without subscribing, so those events are not sent again.", joinFirstFew(unsent, ", "))
	}
	if result.Earlier > 0 {
		warn("Events from before the start, or of types that it has left, are not sent again: %d.", result.Earlier)
	}
	for _, eventType := range slices.Sorted(maps.Keys(s.Topics)) {
		// The read model may hold events from the old start or need them from the new one, so use the earlier.
		since := s.Topics[eventType].Start
		if result.Start.Before(since) && !s.Topics[eventType].Removed {
			since = result.Start
		}
		result.Purged = append(result.Purged, purgesSince(since, reports, eventType)...)
	}
	for _, p := range result.Purged[:min(len(result.Purged), 10)] {
		warn("Outbox %s has purged events of type %s, up to %s: %d.", p.Outbox, p.Type, p.Until.UTC().Format(time.RFC3339), p.Events)
	}
	var names []string
	for _, unasked := range result.Unasked {
		names = append(names, unasked.Name)
	}
	if len(names) > 0 {
		warn("These outboxes have no relay that could count what is lost: %s.", joinFirstFew(names, ", "))
	}
	return warnings, nil
}

// hasPurgedWritten reports whether the read model may hold written events whose rows are purged. A reset has removed
// those from before it.
func hasPurgedWritten(s subscribers.Subscriber, reports []subscribers.Report) bool {
	var emptiedAt time.Time
	if s.Reset.Run > 0 && s.Reset.Run > s.Marks.Lost {
		emptiedAt = s.Reset.AskedAt()
	}
	return slices.ContainsFunc(reports, func(r subscribers.Report) bool { return r.Consumers[s.Consumer].Loss.PurgedWritten.After(emptiedAt) })
}

// surveyWait is the longest wait for an outbox's count.
const surveyWait = 20 * time.Second

// survey asks each relay to count the events that the rebuild would not deliver again. It fills in the result's
// Written, Earlier and Unasked, and returns the relays' reports.
func (o Operator) survey(ctx context.Context, result *Rebuilt, deadline time.Time) (reports []subscribers.Report, err error) {
	wait := min(time.Until(deadline)/2, surveyWait)
	question := subscribers.Survey{ID: uuid.NewString(), Start: result.Start, Until: o.Mesh.Now().Add(wait + clockskew.Topics).UTC()}
	if _, err := o.store().Update(ctx, []string{result.Consumer}, func(s *subscribers.Subscriber) bool { s.Survey = question; return true }); err != nil {
		return nil, err
	}
	// The reports alone do not list every outbox, because a relay may not have reported yet.
	relays, err := engine.Of(o.Mesh).Registry.OutcomeReaders(ctx)
	if err != nil {
		return nil, err
	}
	silent := map[string]string{} // the name, if known, of each outbox that has not answered, by source
	for began := time.Now(); ; {
		if reports, err = o.store().NamedReports(ctx); err != nil {
			return nil, err
		}
		for _, r := range relays {
			silent[r.Source] = ""
		}
		result.Written, result.Earlier = 0, 0
		for _, r := range reports {
			silent[r.Source] = r.Name
			if r.Consumers[result.Consumer].Loss.Survey == question.ID {
				loss := r.Consumers[result.Consumer].Loss
				result.Written += loss.Written
				result.Earlier += loss.Earlier
				delete(silent, r.Source)
			}
		}
		if len(silent) == 0 && len(reports) > 0 {
			break
		}
		if err := o.checkSurvey(ctx, result.Consumer, question); err != nil {
			return nil, err
		}
		if time.Since(began) > wait {
			break
		}
		if err := retry.Sleep(ctx, reportPollInterval); err != nil {
			return nil, err
		}
	}
	if len(reports) == 0 {
		return nil, errNoReports
	}
	names := outboxname.Lookup(ctx, o.Mesh.JetStream(), o.Mesh.Names, silent)
	for _, source := range slices.Sorted(maps.Keys(silent)) {
		result.Unasked = append(result.Unasked, Outbox{Source: source, Name: cmp.Or(silent[source], names[source]), Stale: true})
	}
	return reports, nil
}

// checkSurvey returns an error if another operator's survey has replaced this one, since relays answer only the latest.
func (o Operator) checkSurvey(ctx context.Context, consumer string, question subscribers.Survey) error {
	stored, err := o.store().Get(ctx, consumer)
	if err != nil {
		return err
	}
	if id := stored[0].Survey.ID; id != "" && id != question.ID {
		return &mesh.ChangeError{Reason: "somebody else is beginning a reset of " + consumer + ", so this call has changed nothing"}
	}
	return nil
}
