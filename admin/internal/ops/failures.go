package ops

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/redact"
	"jetmesh/admin/internal/render"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/view"
	"jetmesh/internal/operator"
	"jetmesh/webhook"
)

// statusHeld is the status of events that wait for a disabled webhook endpoint.
const statusHeld = "held"

// SummarizeEvents counts failed and skipped events by consumer, type and status.
func (s *Handlers) SummarizeEvents(ctx context.Context, r handler.In[client.SummarizeEventsParams, handler.None]) (handler.Out, error) {
	p := r.Params
	among, err := access.Among(ctx, p.Consumer)
	if err != nil {
		return handler.Out{}, err
	}
	rows, err := operator.Schema(s.Schema).FailureSummary(ctx, s.DB, operator.GroupFilter{Consumer: p.Consumer, EventType: p.EventType, AggregateType: p.AggregateType, Among: among})
	if err != nil {
		return handler.Out{}, err
	}
	own, err := s.OwnSources(ctx)
	if err != nil {
		return handler.Out{}, err
	}
	groups := make([]client.FailureGroup, len(rows))
	for i := range rows {
		groups[i] = GroupOfRows(&rows[i], own[0])
	}
	records, freshness := s.searchRecordGroups(ctx, meshtype.RecordFilter{Consumer: p.Consumer, EventType: p.EventType, AggregateType: p.AggregateType, OwnersOnly: true},
		view.ErrorFilter{OwnersOf: access.ScopeOf(ctx)}, own)
	groups = append(groups, records...)
	order := func(a, b client.FailureGroup) int {
		return cmp.Or(strings.Compare(a.Consumer, b.Consumer), strings.Compare(a.EventType, b.EventType), strings.Compare(a.AggregateType, b.AggregateType), strings.Compare(string(a.Status), string(b.Status)))
	}
	slices.SortStableFunc(groups, order)
	answer := client.EventSummary{Groups: []client.EventGroup{}, Freshness: freshness}
	for i, g := range groups {
		if i == 0 || order(groups[i-1], g) != 0 {
			answer.Groups = append(answer.Groups, client.EventGroup{Consumer: g.Consumer, EventType: g.EventType, AggregateType: g.AggregateType, Status: string(g.Status), FirstSeenAt: g.FirstSeenAt})
		}
		to := &answer.Groups[len(answer.Groups)-1]
		to.Total += g.Total
		to.Retryable += g.Retryable
		to.Exhausted += g.Exhausted
		to.Postponed += g.Postponed
		to.Planned += g.Planned
		if g.FirstSeenAt.Before(to.FirstSeenAt) {
			to.FirstSeenAt = g.FirstSeenAt
		}
		if g.LastSeenAt.After(to.LastUpdatedAt) {
			to.LastUpdatedAt = g.LastSeenAt
		}
		if to.NextRetryAt.IsZero() || !g.NextRetryAt.IsZero() && g.NextRetryAt.Before(to.NextRetryAt) {
			to.NextRetryAt = g.NextRetryAt
		}
	}
	return handler.Out{Body: answer}, nil
}

// ListFailureGroups groups failed and skipped events by their error. Groups with the most exhausted events come first.
func (s *Handlers) ListFailureGroups(ctx context.Context, r handler.In[client.ListFailureGroupsParams, handler.None]) (handler.Out, error) {
	p := r.Params
	among, err := access.Among(ctx, p.Consumer)
	if err != nil {
		return handler.Out{}, err
	}
	rows, more, err := operator.Schema(s.Schema).FailureGroups(ctx, s.DB, operator.GroupFilter{
		Consumer: p.Consumer, EventType: p.EventType, AggregateType: p.AggregateType, ErrorText: p.ErrorText, Unsearched: access.UnsearchableConsumer(ctx), Hidden: s.HiddenFromSearch(ctx),
		Among: among, CountReplaced: true,
	})
	if err != nil {
		return handler.Out{}, err
	}
	own, err := s.OwnSources(ctx)
	if err != nil {
		return handler.Out{}, err
	}
	answer := client.FailureGroupList{More: more, Groups: make([]client.FailureGroup, len(rows))}
	for i := range rows {
		answer.Groups[i] = GroupOfRows(&rows[i], own[0])
	}
	records, freshness := s.searchRecordGroups(ctx, meshtype.RecordFilter{Consumer: p.Consumer, EventType: p.EventType, AggregateType: p.AggregateType},
		s.ErrorFilter(ctx, nil, nil, p.ErrorText), own)
	answer.Freshness = freshness
	answer.Groups = append(answer.Groups, records...)
	if among == nil && p.EventType == "" && p.AggregateType == "" && p.ErrorText == "" { // events that wait for a disabled endpoint have no type or error to filter by
		answer.Groups = append(answer.Groups, s.heldGroups(p.Consumer, records)...)
	}
	s.nameHandlers(answer.Groups)
	slices.SortStableFunc(answer.Groups, func(a, b client.FailureGroup) int {
		return cmp.Or(b.Exhausted-a.Exhausted, b.Total-a.Total, strings.Compare(a.Subscription, b.Subscription), strings.Compare(a.Fingerprint, b.Fingerprint))
	})
	if len(answer.Groups) > operator.GroupsMost {
		answer.Groups = answer.Groups[:operator.GroupsMost]
		answer.More = true
	}
	for i := range answer.Groups {
		access.ActorOf(ctx).RedactGroup(&answer.Groups[i])
	}
	return handler.Out{Body: answer}, nil
}

// GroupOfRows converts a group of failed rows for a response. source is the id of their outbox.
func GroupOfRows(g *operator.FailureGroup, source string) client.FailureGroup {
	return withVariants(client.FailureGroup{
		Fingerprint: g.Fingerprint, Consumer: g.Consumer, EventType: g.EventType, AggregateType: g.AggregateType, Status: client.FailureGroupStatus(g.Status),
		ErrorCode: g.ErrorCode, Error: g.Error, Total: g.Total, Retryable: g.Retryable, Exhausted: g.Exhausted, Postponed: g.Postponed, Planned: g.Planned,
		FirstSeenAt: g.FirstSeenAt.UTC(), LastSeenAt: g.LastSeenAt.UTC(), NextRetryAt: render.OptionalTime(g.NextRetryAt), SampleId: g.Sample, Source: source, Replaced: g.Replaced,
	}, g.Variants(), g.VariantCount)
}

// RecordGroups groups the failures that have no row in this outbox. Until the failure records have been loaded, it
// returns no groups and an incomplete Freshness.
func (s *Handlers) RecordGroups(ctx context.Context, f meshtype.RecordFilter, own []string) ([]client.FailureGroup, client.Freshness) {
	return s.searchRecordGroups(ctx, f, view.ErrorFilter{}, own)
}

func (s *Handlers) searchRecordGroups(ctx context.Context, f meshtype.RecordFilter, by view.ErrorFilter, own []string) ([]client.FailureGroup, client.Freshness) {
	found, fresh := s.Failures.SearchGroupsBeside(f, by, own)
	freshness, err := render.Freshness(fresh, "failure records")
	if err != nil {
		freshness = client.Freshness{AsOf: s.Now().UTC()}
	}
	consoles := map[string]string{} // console URLs of the other outboxes, by source id
	if len(found) > 0 {
		for _, o := range s.Snapshots.Peek().Outboxes {
			if !slices.Contains(own, o.Source) {
				consoles[o.Source] = o.ConsoleUrl
			}
		}
	}
	groups := make([]client.FailureGroup, len(found))
	hidden := sync.OnceValue(func() redact.Lists { return s.HiddenByOutbox(ctx) })
	for i, g := range found {
		groups[i] = withVariants(client.FailureGroup{
			Fingerprint: g.Fingerprint, Subscription: g.Subscription, Consumer: g.Consumer, EventType: g.EventType, AggregateType: g.AggregateType, Status: client.FailureGroupStatus(g.Status),
			ErrorCode: g.ErrorCode, Error: g.Error, Total: g.Total, Retryable: g.Retryable, FirstSeenAt: g.FirstSeenAt.UTC(), LastSeenAt: g.LastSeenAt.UTC(), SampleId: g.Sample,
			Planned: g.Planned, Source: g.Source, ConsoleUrl: consoles[g.Source],
		}, g.Variants(), g.VariantCount)
		hidden().Of(g.Source).Hide(&groups[i])
		if g.Status == meshtype.RecordFailed {
			groups[i].Exhausted = g.Total - g.Retryable
		}
		if !g.NextRetryAt.IsZero() {
			groups[i].NextRetryAt = g.NextRetryAt.UTC()
		}
	}
	return groups, freshness
}

// heldGroups returns a group for each disabled webhook endpoint that has events waiting. It leaves out events that had
// already failed there, because records counts them.
func (s *Handlers) heldGroups(consumer string, records []client.FailureGroup) (groups []client.FailureGroup) {
	snap := s.Snapshots.Peek()
	retried := map[string]int{}
	for i := range records {
		retried[records[i].Subscription] += records[i].Retryable
	}
	for i := range snap.Endpoints {
		e := &snap.Endpoints[i]
		if e.Enabled || consumer != "" && !slices.Contains(e.Consumers, consumer) {
			continue
		}
		held := e.Waiting - retried[e.Subscription]
		if held <= 0 {
			continue
		}
		groups = append(groups, client.FailureGroup{
			Subscription: e.Subscription, Consumer: strings.Join(e.Consumers, ","), Status: statusHeld, ErrorCode: webhook.CodeDisabled,
			Error: "endpoint " + e.Name + " is disabled: " + cmp.Or(e.EnabledReason, "no reason was given"),
			Total: held, Retryable: held, Postponed: held, FirstSeenAt: e.EnabledChangedAt.UTC(), LastSeenAt: snap.At,
		})
	}
	return groups
}

// nameHandlers sets each group's Handler to the subscription that handles its events.
func (s *Handlers) nameHandlers(groups []client.FailureGroup) {
	if len(groups) == 0 {
		return
	}
	snap := s.Snapshots.Peek()
	owners := snap.Owners()
	for i := range groups {
		groups[i].Handler = groups[i].Subscription
		if groups[i].Handler == "" {
			groups[i].Handler = owners[groups[i].Consumer]
		}
	}
}

// withVariants adds a group's most frequent error variants to it.
func withVariants(g client.FailureGroup, variants []meshtype.FailureVariant, count int) client.FailureGroup {
	g.VariantCount = count
	var list []client.FailureVariant
	for i, v := range variants {
		message, _ := render.SplitStack(v.Error)
		to := client.FailureVariant{Key: v.Key, Total: v.Total, Retryable: v.Retryable, SampleId: v.Sample, SampleError: message}
		if g.Status == meshtype.RecordFailed {
			to.Exhausted = v.Total - v.Retryable
		}
		list = append(list, to)
		if i == 0 {
			g.SampleError = message
			g.Variants = &list
		}
	}
	return g
}
