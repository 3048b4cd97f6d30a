package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/engine/registry"
	"jetmesh/internal/private/meshaccess"
	"jetmesh/internal/text/setting"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/webhook/endpoints"
)

// Between two pull requests a durable looks unused, so the checks sample it up to maxSamples times.
const (
	maxSamples     = 6
	sampleInterval = 60 * time.Millisecond
)

var checkSubscriptions = check{"subscription", func(ctx context.Context, e *examination) ([]Finding, error) {
	list, err := e.m.Subscriptions(ctx)
	unanswered := (*mesh.UnansweredError)(nil)
	if errors.As(err, &unanswered) {
		f := ok("no leader reports the state of these durables: %s", strings.Join(unanswered.Durables, ", ")).level(Warning, "try again in a few seconds")
		return []Finding{f}, nil
	}
	if err != nil {
		return nil, err
	}
	served, err := e.servedDurables(ctx, list)
	if err != nil {
		return nil, err
	}
	if len(list) == 0 {
		f := ok("no subscription exists yet: events wait in the outbox")
		return []Finding{f}, nil
	}
	var findings []Finding
	for _, s := range list {
		if s.Durable != nil {
			findings = append(findings, e.lagFinding(s, served[s.Durable.Name]))
		}
		if f, missed := gapFinding(s); missed {
			findings = append(findings, f)
		}
	}
	return findings, nil
}}

// servedDurables samples the durables and returns the names of those that a process fetches from.
func (e *examination) servedDurables(ctx context.Context, first []mesh.SubscriptionState) (map[string]bool, error) {
	served, before := map[string]bool{}, map[string]mesh.Durable{}
	idle := 0
	note := func(d mesh.Durable) {
		b, seen := before[d.Name]
		if d.Waiting > 0 || seen && (d.Delivered != b.Delivered || d.AckFloor != b.AckFloor || d.AckPending != b.AckPending) {
			served[d.Name] = true
		}
		before[d.Name] = d
		if !served[d.Name] {
			idle++
		}
	}
	for _, s := range first {
		if s.Durable != nil {
			note(*s.Durable)
		}
	}
	for i := 1; i < maxSamples && idle > 0; i++ {
		select {
		case <-ctx.Done():
			return served, nil
		case <-time.After(sampleInterval):
		}
		list, err := e.m.Durables(ctx)
		if unanswered := (*mesh.UnansweredError)(nil); err != nil && !errors.As(err, &unanswered) {
			return nil, err
		}
		idle = 0
		for _, d := range list {
			note(d)
		}
	}
	return served, nil
}

func (e *examination) lagFinding(s mesh.SubscriptionState, served bool) Finding {
	d := s.Durable
	f := ok("%s of %s: %d pending, %d unacked", s.Kind, strings.Join(s.Consumers, ", "), d.Pending, d.AckPending).
		fact("kind", s.Kind).fact("consumers", s.Consumers).fact("pending", d.Pending).fact("ackPending", d.AckPending).fact("served", served)
	f.Check = "subscription.lag"
	f.Subject = s.Name
	if e.disabledTaps[s.Name] {
		f.Found += "; its webhook endpoint is disabled"
		return f
	}
	const more = "run more processes, raise Concurrency, or find out why the handler is slow"
	switch {
	case d.Lag() > 10*e.Lag:
		f = f.level(Error, more)
	case d.Lag() > e.Lag:
		f = f.level(Warning, more)
	}
	if d.Paused {
		f.Found += "; paused until " + d.PausedUntil.UTC().Format(time.RFC3339)
		if d.Lag() > 0 && f.Level == OK {
			f.Level = Warning
		}
		if f.Level != OK {
			f = f.level(f.Level, "to end the pause sooner, run `jetmesh subs resume %s`", s.Name)
		}
	}
	if served {
		return f
	}
	f.Found += "; no process is fetching"
	advice := fmt.Sprintf("start the subscription's service, or remove the subscription with `jetmesh subs rm %s`", s.Name)
	if endpoints.IsRouter(&s) {
		advice = "start `jetmesh serve` with the role webhook"
	}
	if id, ok := endpoints.IDOf(s.Name); ok {
		advice = fmt.Sprintf("start `jetmesh serve` with the role webhook, or remove the endpoint with `jetmesh webhooks rm %s`", id)
	}
	switch {
	case d.AckPending > 0: // a process whose handlers are all busy does not fetch either
		advice += "; if it is running, all its handlers are busy"
		if f.Level == OK {
			f.Level = Warning
		}
	case d.Pending > 0:
		f.Level = Error
	case f.Level == OK:
		f.Level = Warning
	}
	return f.level(f.Level, "%s", advice)
}

// gapFinding returns a finding if a tap has missed events that were not refilled.
func gapFinding(s mesh.SubscriptionState) (Finding, bool) {
	if s.Floor == nil {
		return Finding{}, false
	}
	missed, since := uint64(0), time.Time{}
	for _, g := range s.Floor.Gaps {
		if g.RefilledAt.IsZero() {
			if missed == 0 {
				since = g.Since
			}
			missed += uint64(g.Count)
		}
	}
	if missed == 0 {
		return Finding{}, false
	}
	f := ok("missed %d messages that were trimmed before it read them, since %s", missed, since.UTC().Format(time.RFC3339)).
		level(Warning, "send the missed events again: `jetmesh subs show %s`, then `jetmesh subs refill`", s.Name).fact("missed", missed)
	f.Check = "subscription.gap"
	f.Subject = s.Name
	return f, true
}

// checkDeadLetters reports the number of dead letters, which it reads from the stream's state.
var checkDeadLetters = check{"dead_letters", func(ctx context.Context, e *examination) ([]Finding, error) {
	s, err := e.m.JetStream().Stream(ctx, e.m.Names.DeadStream())
	if err != nil {
		return nil, fmt.Errorf("open stream %s: %w", e.m.Names.DeadStream(), err)
	}
	info := s.CachedInfo()
	f := ok("none").fact("count", info.State.Msgs)
	if info.State.Msgs > 0 {
		old := info.TimeStamp.Sub(info.State.FirstTime)
		f = ok("%d, the oldest for %s", info.State.Msgs, formatAge(old)).fact("count", info.State.Msgs).fact("oldestAgeSeconds", seconds(old)).
			level(Warning, "fix the cause, then replay or skip the events, or discard the dead letters")
	}
	return []Finding{f}, nil
}}

// checkOutboxes checks that each outbox's outcomes have a reader.
var checkOutboxes = check{"outboxes", func(ctx context.Context, e *examination) ([]Finding, error) {
	readers := map[string]registry.OutcomeReader{}
	read := map[string]bool{}
	for i := range maxSamples {
		list, err := meshaccess.Engine(e.m).Registry.OutcomeReaders(ctx)
		if unanswered := (*mesh.UnansweredError)(nil); err != nil && !errors.As(err, &unanswered) {
			return nil, err
		}
		for _, r := range list {
			before, seen := readers[r.Source]
			readers[r.Source] = r
			read[r.Source] = read[r.Source] || r.Waiting > 0 || seen && (r.Pending < before.Pending || r.AckPending != before.AckPending)
		}
		if len(read) == countTrue(read) {
			break
		}
		if i < maxSamples-1 {
			select {
			case <-ctx.Done():
				return nil, ctx.Err()
			case <-time.After(sampleInterval):
			}
		}
	}
	own := e.sources.Source
	_, known := readers[own]
	unread, err := upkeep.UnreadOutcomes(ctx, e.m)
	if err != nil {
		return nil, err
	}
	for source, n := range unread {
		if _, has := readers[source]; !has { // the outbox's durable was deleted, but its outcomes remain
			readers[source] = registry.OutcomeReader{Pending: n}
		}
	}
	var findings []Finding
	others, silent := 0, 0
	for source, r := range readers {
		if !e.sources.Owns(source) && read[source] {
			others++
		} else if !e.sources.Owns(source) {
			silent++
		}
		if waits := r.Pending + uint64(r.AckPending); !read[source] && waits > 0 {
			f := ok("%d outcomes are unread: no relay of this outbox is running", waits).fact("waiting", waits)
			f.Check = "outboxes.unread"
			f.Subject = source
			f = f.level(Warning, "%s", e.unreadAdvice(source))
			findings = append(findings, f)
		}
	}
	f := ok("this outbox is %s; relays of %d other outboxes use this mesh", own, others).fact("source", own).fact("others", others).fact("silent", silent).fact("known", known)
	if !known {
		f.Found = fmt.Sprintf("this outbox, %s, has had no relay on this mesh", own)
		f = f.level(Warning, "check that %s name the same mesh", setting.Name("the database, the NATS connection and Prefix", "--database-url, --nats-url and --prefix"))
	}
	return append([]Finding{f}, findings...), nil
}}

// unreadAdvice returns the remedy for unread outcomes under a source id.
func (e *examination) unreadAdvice(source string) string {
	switch {
	case slices.Contains(e.sources.Former, source):
		return "this is a former id of this outbox: start a relay of 0.2 or newer, since release 0.1 does not read its outcomes"
	case slices.Contains(e.sources.Original, source):
		return "this outbox is a copy of that outbox: if the original is gone, run `jetmesh outbox adopt`, else start its relay"
	default:
		return fmt.Sprintf("start its relay; if its database was moved to this one, run `jetmesh outbox adopt %s`; if that outbox is gone, run `jetmesh outbox forget %[1]s`: unread outcomes fill a stream that all outboxes share", source)
	}
}

func countTrue(m map[string]bool) (n int) {
	for _, v := range m {
		if v {
			n++
		}
	}
	return n
}
