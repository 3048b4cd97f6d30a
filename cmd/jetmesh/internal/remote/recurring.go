package remote

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
)

var recurringResource = resource{noun: "recurring event", command: "recurring", id: "NAME"}

func newRecurring(s *settings.Settings) *cobra.Command {
	type result = client.RecurringEvent
	return newGroup(s, "recurring", "List, pause and run recurring events",
		newRecurringList(s),
		newShow(s, recurringResource, "Show recurring events in full", (*client.Client).GetRecurringEvent, showRecurring),
		newRecurringAction(s, "pause", "Stop the occurrences of recurring events", (*client.Client).PauseRecurringEvent,
			func(result) string { return "is paused" }),
		newRecurringAction(s, "resume", "Continue recurring events with their next time", (*client.Client).ResumeRecurringEvent,
			func(e result) string {
				if e.NextAt.IsZero() {
					return "is resumed, but has no next time"
				}
				return "is next due " + operate.Time(e.NextAt)
			}),
		newRecurringAction(s, "run", "Make an extra event now", (*client.Client).RunRecurringEvent,
			func(e result) string { return "has made event " + e.LastEventId }),
		newRecurringAction(s, "rm", "Remove recurring events that no process declares", (*client.Client).RemoveRecurringEvent,
			func(result) string { return "was removed" }),
	)
}

// keyParams is the type that the parameters of all actions on a recurring event convert to.
type keyParams = struct {
	IdempotencyKey string `json:"Idempotency-Key,omitempty,omitzero"`
}

func newRecurringAction[P ~keyParams](s *settings.Settings, name, short string,
	call func(*client.Client, context.Context, string, client.Action, ...P) (client.RecurringEvent, error), describe func(client.RecurringEvent) string) *cobra.Command {
	return newAction(s, recurringResource, action{name: name, short: short,
		describe: func(_ *operate.Table, answer any) string { return describe(answer.(client.RecurringEvent)) },
		do: func(ctx context.Context, c *client.Client, id string, a *actionFlags) (any, error) {
			return call(c, ctx, id, client.Action{Reason: a.reason}, P{a.idempotencyKey(id)})
		}})
}

func newRecurringList(s *settings.Settings) *cobra.Command {
	var p paging
	cmd := &cobra.Command{Use: "ls", Short: "List recurring events, with their last and next times", Args: settings.CheckArgs(cobra.NoArgs)}
	withAPI(s, cmd, func(c *adminCall, _ []string) error {
		c.remarkOnOutboxes()
		defer c.hintAtOutboxes()
		return listing[client.RecurringEvent]{
			plural: "recurring events",
			fetch: func(ctx context.Context, p paging) (any, error) {
				return c.ListRecurringEvents(ctx, client.ListRecurringEventsParams{Limit: p.limit, Cursor: p.cursor})
			},
			header: []string{"NAME", "STATE", "SCHEDULE", "LAST", "NEXT", "TYPE"},
			shown:  []operate.Column{operate.Whole("NAME"), operate.Cut("STATE", 20), operate.Cut("SCHEDULE", 20), typeColumn.Optional(1), operate.Whole("LAST"), operate.Whole("NEXT")},
			row: func(e client.RecurringEvent) []any {
				return []any{e.Id, recurringState(e), e.Schedule, e.LastAt, e.NextAt, e.EventType}
			},
		}.run(c, p)
	})
	p.register(cmd)
	return cmd
}

func recurringState(e client.RecurringEvent) string {
	if e.Paused {
		return "paused"
	}
	return cmp.Or(e.Trouble, "active")
}

func showRecurring(t *operate.Table, a operate.Answer[client.RecurringEvent]) {
	e := a.Value
	t.Field("name", e.Id)
	t.Field("state", recurringState(e))
	t.Field("problem", e.Problem)
	t.Field("to do", e.Advice)
	t.Field("schedule", e.Schedule)
	t.Field("next", e.NextAt)
	t.Field("last", e.LastAt)
	t.Field("last event", e.LastEventId)
	t.Field("consumer", cmp.Or(e.Consumer, "(published)"))
	t.Field("type", e.EventType)
	t.Field("aggregate", aggregateName(e.AggregateType, e.AggregateId))
	t.Field("after an outage", map[string]string{"one": "one event", "all": "an event for each missed time", "none": "no event"}[e.Missed])
	if e.SkipUnsettled {
		t.Field("skips", operate.DualText{Terminal: "until the last event is handled or skipped", Piped: "while the last event is unsettled"})
	}
	t.Field("declared by", e.DeclaredBy)
	t.Field("declared", e.DeclaredAt)
}
