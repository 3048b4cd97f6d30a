package remote

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
)

var sagaResource = resource{noun: "saga", command: "sagas", id: "ID"}

var sagaOutcomes = []string{"running", "committed", "aborting", "compensated", "dead"}

func newSagas(s *settings.Settings) *cobra.Command {
	replay := action{name: "replay", short: "Retry the compensation of dead or waiting sagas now", flags: actionFlags{hasIfMatch: true},
		do: recordAction((*client.Client).ReplaySaga, (*actionFlags).plainBody), describe: describeSaga,
		warn: func(answer any) string { return answer.(client.SagaDetail).ReplayWarning }}
	show := newShow(s, sagaResource, "Show sagas or flows in full, with their steps", getSagaOrFlow, showSagaOrFlow)
	commands := []*cobra.Command{newSagasList(s), show, newAction(s, sagaResource, replay), newSagasSkipStep(s), newFlowsList(s)}
	return newGroup(s, "sagas", "Inspect sagas and flows, and repair the dead ones", append(commands, newFlowActions(s)...)...)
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
				return c.ListSagas(ctx, client.ListSagasParams{Limit: p.limit, Cursor: p.cursor, Outcome: client.SagaOutcome(outcome), Name: name, TraceId: traceID,
					CreatedFrom: since.Time, CreatedTo: until.Time})
			},
			header: []string{"ID", "OUTCOME", "CREATED", "NAME", "STEPS", "PASSES", "DUE", "CAUSE", "OWNER"},
			piped:  []string{"ID", "NAME", "OUTCOME", "STEPS", "PASSES", "OWNER", "DUE", "CAUSE", "CREATED"},
			row: func(e client.Saga) []any {
				return []any{e.Id, e.Outcome, e.CreatedAt, e.Name, e.StepCount, e.Attempts, e.DueAt, operate.Clip(e.Cause, 60), e.Owner}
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
	t.Field("outcome", d.Outcome)
	t.Field("cause", d.Cause)
	t.Field("trace", d.TraceId)
	t.Field("passes", d.Attempts)
	t.Field("owner", d.Owner)
	t.Field("created", d.CreatedAt)
	t.Field("updated", d.UpdatedAt)
	t.Field("settled", d.SettledAt)
	t.Field("due", d.DueAt)
	if d.ReplayWarning != "" {
		t.Field("warning", d.ReplayWarning)
	}
	for _, s := range d.Steps {
		text := fmt.Sprintf("%d, %s, %s", s.Step, s.Code, s.State)
		if !s.Answered {
			text += ", no response"
		}
		if s.Attempts > 0 {
			text += fmt.Sprintf(", compensation tried %s", operate.Count(s.Attempts, "time", "times"))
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
	skip := action{flags: actionFlags{hasIfMatch: true}, describe: describeSaga,
		do: func(ctx context.Context, c *client.Client, id string, a *actionFlags) (any, error) {
			return c.SkipSagaStep(ctx, id, client.SagaSkipStep{Step: step, Reason: a.reason}, client.SkipSagaStepParams{IfMatch: a.ifMatch, IdempotencyKey: a.idempotencyKey(id)})
		}}
	cmd := &cobra.Command{Use: "skip-step ID STEP", Short: "Skip the compensation of a step", Args: settings.CheckArgs(cobra.ExactArgs(2)),
		Long: `Skip the compensation of a step that you undid by hand, or whose effect may stay. If no other step
is left to undo, the saga becomes compensated. STEP is the number that show prints.`}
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

// describeSaga describes a saga's outcome and how many steps are left to undo.
func describeSaga(answer any) string {
	d := answer.(client.SagaDetail)
	open := 0
	for _, s := range d.Steps {
		switch s.State {
		case "PENDING", "EXECUTED", "COMPENSATING", "FAILED", "DEAD":
			open++
		}
	}
	return fmt.Sprintf("is %s, %s to undo", d.Outcome, operate.Count(open, "step", "steps"))
}
