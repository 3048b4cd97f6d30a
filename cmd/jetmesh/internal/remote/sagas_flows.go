package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/text/quantity"
)

var flowResource = resource{noun: "flow", command: "sagas", id: "ID"}

var flowStates = []string{"running", "undoing", "done", "undone", "dead", "resolved", "stalled", "overdue", "flagged", "failover"}

func newFlowsList(s *settings.Settings) *cobra.Command {
	var p paging
	var state, name, aggregateID, traceID, waiting string
	cmd := &cobra.Command{Use: "flows", Short: "List flows, the sagas that wait for replies, newest first", Args: settings.CheckArgs(cobra.NoArgs)}
	withAPI(s, cmd, func(c *adminCall, _ []string) error {
		var steps []client.FlowStepCount
		c.remarkOnOutboxes()
		err := listing[client.Flow]{
			plural: "flows",
			fetch: func(ctx context.Context, p paging) (any, error) {
				page, err := c.ListFlows(ctx, client.ListFlowsParams{Limit: p.limit, Cursor: p.cursor, State: client.FlowFilter(state), Name: name,
					AggregateId: aggregateID, TraceId: traceID, Waiting: waiting})
				steps = append(steps, page.Steps...)
				return page, err
			},
			header: []string{"ID", "STATE", "SINCE", "STEP", "AGGREGATE", "WAITS FOR", "NAME", "DUE", "CAUSE"},
			piped:  []string{"ID", "STATE", "SINCE", "STEP", "AGGREGATE", "NAME", "DUE", "CAUSE", "WAITS FOR"},
			shown: []operate.Column{idColumn, operate.Cut("STATE", 20), operate.Cut("NAME", 10), aggregateColumn, operate.Cut("STEP", 10),
				operate.Cut("WAITS FOR", 14).Optional(2), operate.Cut("CAUSE", 14).Optional(1), operate.Whole("SINCE"), operate.Whole("DUE").Optional(3)},
			row: func(f client.Flow) []any {
				return []any{f.Id, flowCell(&f), f.Since, f.Step, f.AggregateId, f.WaitsFor, f.Name, f.DueAt,
					operate.Clip(cmp.Or(f.Error, f.WaitReason.Text, f.Cause), 60)}
			},
		}.run(c, p)
		if err == nil {
			err = c.printStepCounts(steps)
		}
		if err == nil {
			c.hintAtOutboxes()
		}
		return err
	})
	p.register(cmd)
	flags := cmd.Flags()
	flags.StringVar(&state, "state", "", "only this state: "+joinWithOr(flowStates))
	flags.StringVar(&name, "name", "", "only flows of this definition")
	flags.StringVar(&aggregateID, "aggregate-id", "", "only flows that were started with this id")
	flags.StringVar(&traceID, "trace-id", "", "only this trace id")
	flags.StringVar(&waiting, "waiting", "", "only unfinished flows that have waited this `long`, such as 0s or 36h: longest first, with counts by step")
	settings.CommandLineOnly(cmd, "waiting", "state", "name", "aggregate-id", "trace-id")
	completeValues(cmd, "state", flowStates...)
	return cmd
}

// printStepCounts prints a second table for a person. Scripts find the counts in the JSON.
func (c *adminCall) printStepCounts(steps []client.FlowStepCount) error {
	if len(steps) == 0 || c.json || !c.terminal() {
		return nil
	}
	c.printHint("\nBy step:")
	table := c.table("NAME", "STATE", "STEP", "FLOWS", "SINCE")
	for _, s := range steps {
		table.Row(s.Name, string(s.State), s.Step, s.Count, s.Since)
	}
	return table.Flush()
}

// flowCell shows an obstacle only to a person. A script's states are those of --state.
func flowCell(f *client.Flow) operate.DualText {
	cell := sagaCell(flowCondition(string(f.State), f.Problem, f.Overdue))
	if f.WaitReason.Code != "" && cell.Piped == string(f.State) {
		cell.Terminal = "held up"
		cell.Tone = operate.Amber
	}
	return cell
}

// flowCondition returns a flow's state, or else why it needs an operator.
func flowCondition(state, problem string, overdue bool) string {
	switch {
	case overdue:
		return "overdue"
	case problem == "" || state == "dead":
	case state == "running" || state == "undoing":
		return "stalled"
	default:
		return "flagged"
	}
	return state
}

// hintAtFlows tells a person who lists sagas that there are flows too.
func (c *adminCall) hintAtFlows() {
	if c.json || !c.terminal() {
		return
	}
	if page, err := c.ListFlows(c.ctx, client.ListFlowsParams{Limit: 1}); err == nil && len(page.Items) > 0 {
		c.printHint("There are flows too: jetmesh sagas flows lists them.")
	}
}

// getSagaOrFlow returns a [client.SagaDetail] or a [client.FlowDetail]. If neither can be read, the error is the saga's.
func getSagaOrFlow(c *client.Client, ctx context.Context, id string) (any, error) {
	saga, err := c.GetSaga(ctx, id)
	// A search of all outboxes is unavailable if one of them does not answer. Another may still have the flow.
	if e, ok := errors.AsType[*client.Error](err); ok && (e.Code == client.CodeNotFound || e.Code == client.CodeUnavailable) {
		if flow, err := c.GetFlow(ctx, id); err == nil {
			return flow, nil
		}
	}
	return saga, err
}

func showSagaOrFlow(t *operate.Table, a operate.Answer[any]) {
	switch d := a.Value.(type) {
	case client.SagaDetail:
		showSaga(t, d, a.ETag)
	case client.FlowDetail:
		showFlow(t, d, a.ETag)
	}
}

func showFlow(t *operate.Table, d client.FlowDetail, etag string) {
	t.Field("id", d.Id)
	t.Field("etag", etag)
	t.Field("flow", d.Name)
	t.Field("aggregate", aggregateName(d.AggregateType, d.AggregateId))
	t.Field("state", flowStatus(&d)+", for "+max(time.Since(d.Since), 0).Round(time.Second).String())
	t.Field("waits for", d.WaitsFor)
	if d.WaitReason.Text != "" {
		t.Field("held up", d.WaitReason.Text)
	}
	t.Field("due", d.DueAt)
	t.Field("cause", d.Cause)
	t.Field("error", d.Error)
	t.Field("trace", d.TraceId)
	t.Field("data", string(d.Payload))
	if d.Withheld != "" {
		t.Field("withheld", "data: the token lacks "+d.Withheld)
	}
	for i, s := range d.Steps {
		t.Field("step", fmt.Sprintf("%d, %s, %s", i+1, s.Name, s.Status))
		if q := s.Request; q != nil {
			state := strings.ReplaceAll(q.State, "_", " ")
			if q.State == "dead_letter" {
				state = t.Text(operate.DualText{Terminal: "exhausted", Piped: state})
			}
			t.Field("request", strings.TrimSuffix(q.EventId+", "+state+": "+q.Error, ": "))
			t.Field("advice", q.Advice)
		}
	}
	for _, e := range d.History {
		t.Field("history", operate.PreciseTime(e.At)+"  "+e.Summary)
	}
	if d.Omitted > 0 {
		t.Field("omitted", quantity.GroupedPhrase(d.Omitted, "entry", "entries")+" of the history")
	}
	actions := strings.ReplaceAll(strings.Join(d.Actions, ", "), "skip", "skip-undo")
	t.Field("actions", operate.DualText{Terminal: strings.ReplaceAll(actions, "retry", "replay"), Piped: actions})
}

func flowStatus(d *client.FlowDetail) string {
	text := flowCondition(string(d.State), d.Problem, d.Overdue)
	if text == "flagged" {
		text = string(d.State) + " and flagged"
	}
	if d.Step != "" {
		text += " at " + d.Step
	}
	return text
}

// warnOfWaitingUndo names an undo that the flow has given up on, because its event is still delivered.
func warnOfWaitingUndo(answer any) string {
	d := answer.(client.FlowDetail)
	for _, s := range d.Steps {
		if s.Status == "skipped" || s.Status == "undoing" && d.Step == "" {
			return fmt.Sprintf("The undo %s may still wait for subscriber %s. If you undid the step by hand, find that event with jetmesh trace %s, and skip it.",
				s.UndoType, s.Consumer, d.TraceId)
		}
	}
	return ""
}

var retryFlow = recordAction((*client.Client).RetryFlow, (*actionFlags).plainBody)

func newFlowActions(s *settings.Settings) []*cobra.Command {
	decision := func(a *actionFlags) client.FlowDecision { return client.FlowDecision{Reason: a.reason} }
	var commands []*cobra.Command
	for _, a := range []action{
		{name: "undo", short: "Undo the steps of an unfinished flow", do: recordAction((*client.Client).UndoFlow, decision)},
		{name: "skip-undo", short: "Skip the undo of which a flow died, and undo the earlier steps", do: recordAction((*client.Client).SkipFlowUndo, decision),
			warn: warnOfWaitingUndo},
		{name: "resolve", short: "Close a dead or flagged flow whose work you finished by hand", do: recordAction((*client.Client).ResolveFlow, decision),
			warn: warnOfWaitingUndo},
	} {
		a.flags = actionFlags{hasIfMatch: true}
		a.describe = describeSagaOrFlow
		cmd := newAction(s, flowResource, a)
		cmd.Long += " --reason is required."
		run := cmd.RunE
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			if reason, _ := cmd.Flags().GetString("reason"); strings.TrimSpace(reason) == "" {
				return settings.NewUsageError(errors.New("--reason is required: it is kept in the flow's history and in the audit log"))
			}
			return run(cmd, args)
		}
		commands = append(commands, cmd)
	}
	return commands
}
