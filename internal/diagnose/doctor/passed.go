package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/engine/taptypes"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
)

// These margins widen a refill's time range, because a refill selects rows by Postgres' clock while skipped events are
// recorded by the NATS clock. The margin after the range is smaller, since it repeats events that the new handler has
// already seen.
const (
	refillMarginBefore = time.Minute
	refillMarginAfter  = 5 * time.Second
)

// checkSkippedTypes reports the event types that taps skip for lack of a handler. For types that now have a handler, it
// suggests the refill command.
var checkSkippedTypes = check{"subscription.passed_over", func(ctx context.Context, e *examination) ([]Finding, error) {
	taps, err := taptypes.All(ctx, kv.Open(e.m.JetStream(), e.m.Names.FloorsBucket()))
	maps.DeleteFunc(taps, func(_ string, t taptypes.Types) bool { return len(t.Passed) == 0 })
	if err != nil || len(taps) == 0 {
		return nil, err
	}
	processes, err := upkeep.Processes(ctx, e.m)
	if err != nil {
		return nil, err
	}
	durables, err := e.m.Durables(ctx)
	if err != nil && !errors.As(err, new(*mesh.UnansweredError)) { // checkSubscriptions reports unresponsive durables
		return nil, err
	}
	var findings []Finding
	for _, d := range durables {
		if t, found := taps[d.Subscription]; found && d.Kind == mesh.KindTap {
			t.LearnFrom(processes, d.Subscription)
			t.Passed = slices.DeleteFunc(t.Passed, func(s taptypes.Span) bool {
				return s.Expired(e.m.Now()) || !slices.Contains(d.Consumers, s.Consumer)
			})
			findings = append(findings, e.passedOverFindings(d.Subscription, t)...)
		}
	}
	return findings, nil
}}

func (e *examination) passedOverFindings(tap string, t taptypes.Types) (findings []Finding) {
	var unhandled []string
	for _, s := range t.Passed {
		if !t.Handles(s.Consumer, s.Type) {
			unhandled = append(unhandled, typeName(s.Type)+" of "+s.Consumer)
		}
	}
	slices.Sort(unhandled)
	if len(unhandled) > 0 {
		unhandled = slices.Compact(unhandled)
		f := ok("has no handler for, and passes over: %s", joinFirstFew(unhandled, ", ")).fact("types", unhandled)
		f.Subject = tap
		findings = append(findings, f)
	}
	for due := t.Due(); len(due) > 0; { // types added by the same deploy share one command
		span := due[0]
		var types []string
		due = slices.DeleteFunc(due, func(s taptypes.Span) bool {
			joins := s.Consumer == span.Consumer && s.Source == span.Source && s.Until.Sub(span.Until).Abs() < time.Second
			if joins {
				types = append(types, s.Type)
				if s.Since.Before(span.Since) {
					span.Since = s.Since
				}
			}
			return joins
		})
		findings = append(findings, e.refillFinding(tap, span, types))
	}
	return findings
}

func (e *examination) refillFinding(tap string, s taptypes.Span, types []string) Finding {
	slices.Sort(types)
	command := fmt.Sprintf("jetmesh subs resend %s --subscriber %s", tap, s.Consumer)
	if !slices.Contains(types, taptypes.Any) {
		command += " --type " + strings.Join(types, ",")
	}
	from, since := s.Since, ""
	if from.After(taptypes.UnknownSince) {
		from = from.Add(-refillMarginBefore)
		since = " since " + s.Since.Format(time.RFC3339)
	}
	command += fmt.Sprintf(" --from %s --to %s", from.Format(time.RFC3339), s.Until.Add(refillMarginAfter+time.Second).Format(time.RFC3339))
	where := ""
	if s.Source != "" && !e.sources.Owns(s.Source) {
		where = ", with the --database-url of outbox " + s.Source
	}
	var names []string
	for _, eventType := range types {
		names = append(names, typeName(eventType))
	}
	f := ok("has a handler now for events of %s that it passed over%s: %s", s.Consumer, since, joinFirstFew(names, ", ")).
		level(Warning, "run `%s`%s; add --dismiss if the tap does not need them", command, where).
		fact("consumer", s.Consumer).fact("types", types).fact("source", s.Source).fact("command", command)
	f.Subject = tap
	return f
}

func typeName(eventType string) string {
	if eventType == taptypes.Any {
		return "more types"
	}
	return eventType
}
