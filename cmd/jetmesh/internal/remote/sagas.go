package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/quantity"
)

var sagaResource = resource{noun: "saga", command: "sagas", id: "ID"}

var sagaOutcomes = []string{"running", "committed", "undoing", "undone", "dead"}

// sagaWords maps the API's outcomes and states of steps to the words that flows have too.
var sagaWords = map[string]string{"aborting": "undoing", "compensated": "undone", "COMPENSATING": "UNDOING", "COMPENSATED": "UNDONE"}

func sagaCell[S ~string](outcome S) operate.DualText {
	return operate.State(cmp.Or(sagaWords[string(outcome)], string(outcome)), string(outcome))
}

// outcomeOf returns the API's outcome for a value of --outcome.
func outcomeOf(word string) client.SagaOutcome {
	for outcome, shown := range sagaWords {
		if shown == word {
			return client.SagaOutcome(outcome)
		}
	}
	return client.SagaOutcome(word)
}

func newSagas(s *settings.Settings) *cobra.Command {
	replay := action{name: "replay", short: "Try again now: a saga's undo, or a flow's request, undo or failed code", flags: actionFlags{hasIfMatch: true},
		do: replaySagaOrFlow, describe: describeSagaOrFlow,
		warn: func(answer any) string {
			saga, _ := answer.(client.SagaDetail)
			return saga.ReplayWarning
		}}
	show := newShow(s, sagaResource, "Show sagas or flows in full, with their steps", getSagaOrFlow, showSagaOrFlow)
	commands := []*cobra.Command{newSagasList(s), show, newAction(s, sagaResource, replay), newSagasSkipStep(s), newFlowsList(s)}
	return newGroup(s, "sagas", "Inspect sagas and flows, and repair the dead ones", append(commands, newFlowActions(s)...)...)
}

// replaySagaOrFlow takes an id for a saga's unless it can read a flow with that id. With a token that may only replay, it
// tries both.
func replaySagaOrFlow(ctx context.Context, c *client.Client, id string, a *actionFlags) (any, error) {
	_, readErr := c.GetFlow(withoutLink(ctx), id)
	if readErr == nil {
		return retryFlow(ctx, c, id, a)
	}
	saga, err := recordAction((*client.Client).ReplaySaga, (*actionFlags).plainBody)(ctx, c, id, a)
	if e, ok := errors.AsType[*client.Error](readErr); ok && e.Status == http.StatusForbidden && isNotFound(err) {
		second := *a
		second.key += "/flow" // the server has stored its first answer under the key
		return retryFlow(ctx, c, id, &second)
	}
	return saga, err
}

func newSagasList(s *settings.Settings) *cobra.Command {
	var p paging
	var outcome, name, traceID string
	var since, until operate.TimeFlag
	cmd := &cobra.Command{Use: "ls", Short: "List sagas, newest first", Args: settings.CheckArgs(cobra.NoArgs)}
	withAPI(s, cmd, func(c *adminCall, _ []string) error {
		c.remarkOnOutboxes()
		err := listing[client.Saga]{
			plural: "sagas",
			fetch: func(ctx context.Context, p paging) (any, error) {
				return c.ListSagas(ctx, client.ListSagasParams{Limit: p.limit, Cursor: p.cursor, Outcome: outcomeOf(outcome), Name: name, TraceId: traceID,
					CreatedFrom: since.Time, CreatedTo: until.Time})
			},
			header: []string{"ID", "OUTCOME", "CREATED", "NAME", "STEPS", "PASSES", "DUE", "CAUSE", "OWNER", "FOR"},
			piped:  []string{"ID", "NAME", "OUTCOME", "STEPS", "PASSES", "OWNER", "DUE", "CAUSE", "CREATED"},
			shown: []operate.Column{idColumn, operate.Cut("OUTCOME", 20), operate.Cut("NAME", 16), operate.Cut("FOR", 9).Optional(2), operate.Whole("STEPS").Optional(3),
				operate.Cut("CAUSE", 16).Optional(1), ageColumn},
			row: func(e client.Saga) []any {
				return []any{e.Id, sagaCell(e.Outcome), e.CreatedAt, e.Name, e.StepCount, e.Attempts, e.DueAt, operate.Clip(e.Cause, 60), e.Owner, cmp.Or(e.WorkId, e.AggregateId)}
			},
		}.run(c, p)
		if err == nil {
			c.hintAtFlows()
			c.hintAtOutboxes()
		}
		return err
	})
	p.register(cmd)
	flags := cmd.Flags()
	flags.StringVar(&outcome, "outcome", "", "only this outcome: "+joinWithOr(sagaOutcomes))
	flags.StringVar(&name, "name", "", "only sagas with this name")
	flags.StringVar(&traceID, "trace-id", "", "only this trace id")
	flags.Var(&since, "since", "started at or after (createdFrom): a time like 2026-01-31T08:00:00Z, or how long ago, 90m or 7d")
	flags.Var(&until, "until", "started before (createdTo), in the same form")
	settings.CommandLineOnly(cmd, "outcome", "name", "trace-id", "since", "until")
	completeValues(cmd, "outcome", sagaOutcomes...)
	return cmd
}

func showSaga(t *operate.Table, d client.SagaDetail, etag string) {
	t.Field("id", d.Id)
	t.Field("etag", etag)
	t.Field("name", d.Name)
	t.Field("outcome", sagaCell(d.Outcome))
	t.Field("cause", d.Cause)
	t.Field("trace", d.TraceId)
	t.Field("passes", d.Attempts)
	t.Field(t.Text(operate.DualText{Terminal: "process", Piped: "owner"}), d.Owner)
	t.Field("created", d.CreatedAt)
	t.Field("updated", d.UpdatedAt)
	t.Field("settled", d.SettledAt)
	t.Field("due", d.DueAt)
	if d.ReplayWarning != "" {
		t.Field("warning", d.ReplayWarning)
	}
	for _, s := range d.Steps {
		text := fmt.Sprintf("%d, %s, %s", s.Step, s.Code, t.Text(sagaCell(s.State)))
		if !s.Answered {
			text += ", no response"
		}
		if s.Attempts > 0 {
			text += fmt.Sprintf(", %s tried %s", t.Text(operate.DualText{Terminal: "undo", Piped: "compensation"}), quantity.Grouped(s.Attempts, "time"))
		}
		text += fmt.Sprintf(", started %s, updated %s", operate.PreciseTime(s.CreatedAt), operate.PreciseTime(s.UpdatedAt))
		if s.Error != "" {
			text += ": " + s.Error
		}
		t.Field("step", text)
	}
}

func newSagasSkipStep(s *settings.Settings) *cobra.Command {
	var step int
	skip := action{flags: actionFlags{hasIfMatch: true}, describe: describeSagaOrFlow,
		do: func(ctx context.Context, c *client.Client, id string, a *actionFlags) (any, error) {
			return c.SkipSagaStep(ctx, id, client.SagaSkipStep{Step: step, Reason: a.reason}, client.SkipSagaStepParams{IfMatch: a.ifMatch, IdempotencyKey: a.idempotencyKey(id)})
		}}
	cmd := &cobra.Command{Use: "skip-step ID STEP", Short: "Skip the undo of a saga's step", Args: settings.CheckArgs(cobra.ExactArgs(2)),
		Long: `Skip the undo of a saga's step that you undid by hand, or whose effect may stay. If no other step
is left to undo, the saga is undone. STEP is the number that show prints.`}
	withAPI(s, cmd, func(c *adminCall, args []string) (err error) {
		ids, err := sagaResource.ids(cmd, args[:1])
		if err != nil {
			return err
		}
		if step, err = strconv.Atoi(args[1]); err != nil || step < 1 {
			return settings.NewUsageError(fmt.Errorf("STEP is a number, 1 or more, not %q", settings.Shorten(args[1])))
		}
		return c.runAction(sagaResource, ids, skip)
	})
	skip.flags.register(cmd)
	return cmd
}

// describeSagaOrFlow describes a flow's state, or a saga's outcome and how many steps are left to undo.
func describeSagaOrFlow(t *operate.Table, answer any) string {
	if flow, ok := answer.(client.FlowDetail); ok {
		return "is " + flowStatus(&flow)
	}
	d := answer.(client.SagaDetail)
	open := 0
	for _, s := range d.Steps {
		switch s.State {
		case "PENDING", "EXECUTED", "COMPENSATING", "FAILED", "DEAD":
			open++
		}
	}
	return fmt.Sprintf("is %s, %s to undo", t.Text(sagaCell(d.Outcome)), quantity.Grouped(open, "step"))
}
