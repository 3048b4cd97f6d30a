package remote

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/eventstate"
)

var publishedResource = resource{noun: "published event", command: "published", id: "ID"}

func newPublished(s *settings.Settings) *cobra.Command {
	return newGroup(s, "published", "Inspect published events and their subscribers' status", newPublishedList(s),
		newShow(s, publishedResource, "Show published events in full, with each subscriber's status", (*client.Client).GetPublishedEvent, showPublished))
}

func newPublishedList(s *settings.Settings) *cobra.Command {
	var p paging
	var f client.ListPublishedEventsParams
	var since, until operate.TimeFlag
	var text searchText
	cmd := &cobra.Command{Use: "ls", Short: "List published events, newest first", Args: settings.CheckArgs(cobra.NoArgs)}
	withAPI(s, cmd, func(c *adminCall, _ []string) error {
		f.PayloadText = string(text)
		return listing[client.PublishedEvent]{
			plural: "published events",
			fetch: func(ctx context.Context, p paging) (any, error) {
				f.Limit = p.limit
				f.Cursor = p.cursor
				f.From = since.Time
				f.To = until.Time
				return c.ListPublishedEvents(ctx, f)
			},
			sparse: f.Tenant+f.PayloadText != "",
			header: []string{"ID", "TYPE", "SUBSCRIBERS", "AGGREGATE", "CREATED"},
			shown:  []operate.Column{idColumn, typeColumn, aggregateColumn, operate.Cut("SUBSCRIBERS", 22), outboxColumn, ageColumn},
			row: func(e client.PublishedEvent) []any {
				return []any{e.Id, e.EventType, subscriberStates(&e), aggregateCell(e.AggregateType, e.AggregateId), e.CreatedAt}
			},
		}.search(c, p, func(e client.PublishedEvent) string { return e.Outbox })
	})
	p.register(cmd)
	registerTenant(cmd, &f.Tenant)
	text.registerForPayloads(cmd)
	flags := cmd.Flags()
	flags.StringVar(&f.EventType, "type", "", "only events of this type")
	flags.StringVar(&f.AggregateType, "aggregate-type", "", "only this aggregate type; needs --aggregate-id")
	flags.StringVar(&f.AggregateId, "aggregate-id", "", "only events of this aggregate")
	flags.StringVar(&f.IdempotencyKey, "key", "", "only the event with this idempotency key")
	flags.StringVar(&f.TraceId, "trace-id", "", "only this trace id")
	flags.Var(&since, "since", "in the log since: a time like 2026-01-31T08:00:00Z, or how long ago, 90m or 7d")
	flags.Var(&until, "until", "in the log before, in the same form")
	settings.CommandLineOnly(cmd, "type", "aggregate-type", "aggregate-id", "key", "trace-id", "since", "until")
	return cmd
}

// subscriberStates counts an event's subscribers, such as "1 retrying, 2 handled".
func subscriberStates(e *client.PublishedEvent) operate.DualText {
	if e.Position == 0 {
		return operate.DualText{Terminal: "waiting for the relay", Piped: "waiting for the relay"}
	}
	var piped, shown []string
	counts, tone := map[string]int{}, operate.Plain
	for _, c := range e.States {
		piped = append(piped, fmt.Sprint(c.Count, " ", c.State))
		state := stateWord(c.State, false)
		shown = append(shown, state)
		counts[state] += c.Count
	}
	if len(e.EventStates) > 0 { // only these tell which are running
		maps.DeleteFunc(counts, func(state string, _ int) bool { return slices.Contains(eventstate.All, state) })
	}
	for _, c := range e.EventStates {
		shown = append(shown, c.State)
		counts[c.State] = c.Count - c.Planned
		if c.Planned > 0 {
			shown = append(shown, eventstate.Postponed)
			counts[eventstate.Postponed] += c.Planned
		}
	}
	var terminal []string
	for _, state := range distinct(shown) {
		if counts[state] > 0 {
			terminal = append(terminal, fmt.Sprint(counts[state], " ", state))
			tone = max(tone, operate.State(state, "").Tone)
		}
	}
	return operate.DualText{Terminal: cmp.Or(strings.Join(terminal, ", "), "no subscribers"), Piped: cmp.Or(strings.Join(piped, ", "), "no subscribers"), Tone: tone}
}

func showPublished(t *operate.Table, a operate.Answer[client.PublishedEvent]) {
	e := a.Value
	t.Field("id", e.Id)
	t.Field("type", e.EventType)
	t.Field("aggregate", aggregateName(e.AggregateType, e.AggregateId))
	t.Field("key", e.IdempotencyKey)
	t.Field("trace", e.TraceId)
	t.Field("created", e.CreatedAt)
	recordContent{e.ContentType, e.Headers, e.Payload, e.PayloadBase64, e.PayloadHidden}.show(t)
	t.Field("subscribers", subscriberStates(&e))
	for _, s := range e.Subscribers {
		text := s.Consumer + ": " + t.Text(operate.State(cmp.Or(string(s.EventState), stateWord(s.State, false)), s.State))
		if s.Removed {
			text += ", unsubscribed since"
		}
		if s.CopyId != "" {
			text += ", copy " + s.CopyId
		}
		if s.ErrorCode != "" {
			text += ", " + errorText(s.ErrorCode, s.ErrorMessage)
		}
		if progress := progressText(s.WaitReason, s.Running); progress != "" {
			text += t.Text(operate.DualText{Terminal: ". " + progress})
		}
		t.Field("subscriber", text)
	}
}
