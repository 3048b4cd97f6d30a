package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
)

func newTrace(s *settings.Settings) *cobra.Command {
	cmd := &cobra.Command{Use: "trace ID", Short: "Show what became of an event, command, saga, key or aggregate", Args: settings.CheckArgs(cobra.ExactArgs(1)),
		Long: `Show what became of an event, command, saga, key or aggregate.

A terminal gets the answer in a sentence, and a tree: the id's events in each request, what led to
them, their handlers, and the events that those wrote, with the time that each step took.

--timeline adds writes, attempts, outcomes, webhook deliveries, notifications and operators'
actions. Attempts that failed the same way share a line. A pipe gets only the timeline.

ID is an event, command or saga id, an idempotency key, an aggregate such as O-24 or parcel/O-24,
a trace id, or the Webhook-Id of a batch. A published event is shown with each subscriber's status
and its copies. If nothing has the id, a terminal gets the aggregates whose recent payloads contain it.`}
	withTimeline := cmd.Flags().Bool("timeline", false, "on a terminal, show the timeline below the tree")
	all := cmd.Flags().Bool("all", false, "show the timeline with each attempt on its own line")
	onlyTree := cmd.Flags().Bool("tree", false, "show only the tree, also in a pipe or as JSON")
	settings.CommandLineOnly(cmd, "timeline", "all", "tree")
	withAPI(s, cmd, func(c *adminCall, args []string) error {
		ids, err := resource{}.ids(cmd, args)
		if err != nil {
			return err
		}
		everywhere := c.askAllOutboxes()
		explain := func(err error) error {
			if missing, ok := errors.AsType[*operate.Error](err); ok && missing.Exit == operate.ExitNotFound && c.remarks["otherOutboxes"] != nil {
				missing.Advice = "Other outboxes were not searched: give --outbox '*'."
			}
			if !everywhere {
				err = adviseOtherOutbox(err)
			}
			return operate.WithTarget(ids[0], err)
		}
		if *onlyTree {
			return explain(c.printTree(ids[0]))
		}
		if c.terminal() {
			err := c.showTrace(ids[0], *withTimeline, *all)
			if missing, ok := errors.AsType[*operate.Error](err); ok && missing.Exit == operate.ExitNotFound {
				err = c.offerPayloadHits(ids[0], missing)
			}
			return explain(err)
		}
		var trace client.Trace
		get := func(ctx context.Context) (client.Trace, error) { return c.Trace(ctx, ids[0]) }
		err = printOne(c, get, func(t *operate.Table, a operate.Answer[client.Trace]) {
			trace = a.Value
			outboxes := outboxesOfRecords(&trace)
			header := []string{"TIME", "WHAT", "OF", "SUBSCRIPTION", "STATUS", "SUMMARY"}
			if len(trace.Asked) > 0 {
				header = append(header, "OUTBOX")
			}
			t.Header(header...)
			for _, l := range timelineOf(&trace, *all) {
				t.Row([]any{operate.PreciseTime(l.at), l.kind, l.record, l.subscription, l.status, l.summary, outboxes[l.record]}[:len(header)]...)
			}
		})
		c.warnOfMissing("trace", trace.Incomplete)
		c.warnOfUnanswered(trace.Asked)
		return explain(err)
	})
	return AddAPIFlags(s, cmd)
}

// showTrace prints the answer and the tree for a terminal. The timeline follows if it is wanted, or if there is no tree.
func (c *adminCall) showTrace(id string, withTimeline, eachAttempt bool) error {
	var tree client.TraceTree
	var asking sync.WaitGroup
	asking.Go(func() { tree = c.treeIfAny(id) })
	answer, err := operate.Call(c.ctx, func(ctx context.Context) (client.Trace, error) { return c.Trace(ctx, id) })
	asking.Wait()
	if err != nil {
		return err
	}
	trace := &answer.Value
	if len(tree.Nodes) > 0 {
		notes := c.explainSteps(tree.Nodes)
		verdict := findings{trace, &tree, recordsOf(trace), c.subscriptions}.verdictOn(id)
		err = operate.PrintMarked(c.out, verdict.tone, verdict.sentence, "", 2)
		fmt.Fprintln(c.out)
		err = cmp.Or(err, operate.PrintTree(c.out, inStates(c.nameEndpoints(withWaits(tree.Nodes, trace, notes)), notes), notes, operate.Width(c.out)))
		fmt.Fprintln(c.out)
	}
	c.warnOfMissing("tree", tree.Incomplete)
	if withTimeline || eachAttempt || len(tree.Nodes) == 0 {
		t := c.table()
		showTimeline(t, timelineOf(trace, eachAttempt), outboxesOfRecords(trace))
		err = cmp.Or(err, t.Flush())
	} else {
		c.printHint("--timeline adds each write, attempt and operator's action.")
	}
	c.warnOfMissing("trace", trace.Incomplete)
	c.warnOfUnanswered(trace.Asked)
	return err
}

func timelineOf(trace *client.Trace, eachAttempt bool) []traceLine {
	lines := traceLines(trace)
	if !eachAttempt {
		lines = foldAttempts(lines)
	}
	return append(lines, nextAttempts(trace, time.Now())...)
}

// outboxesOfRecords returns the outbox of each event and saga in a trace of all outboxes.
func outboxesOfRecords(trace *client.Trace) map[string]string {
	outboxes := map[string]string{}
	for _, item := range trace.Items {
		if name, ok := item.Details["outbox"].(string); ok {
			outboxes[cmp.Or(item.EventId, item.CommandId, item.SagaId)] = name
		}
	}
	return outboxes
}

// showTimeline prints each trace line as a time and a sentence. If the trace has several records, the last characters
// of their ids tell them apart.
func showTimeline(t *operate.Table, lines []traceLine, outboxes map[string]string) {
	several := slices.ContainsFunc(lines, func(l traceLine) bool { return l.record != "" && l.record != lines[0].record })
	seen := map[string]bool{"": true}
	for _, l := range lines {
		when, text := operate.PreciseTime(l.at), cmp.Or(l.displayText, l.summary)
		if l.subscription != "" && l.kind != "webhook-delivery" { // a delivery's summary already names its endpoint
			text = t.Subscription(l.subscription) + ": " + text
		}
		if several && l.record != "" {
			when += "  …" + l.record[max(len(l.record)-6, 0):]
		}
		if !seen[l.record] {
			seen[l.record] = true
			text += " (" + l.record + ")"
			if outbox := outboxes[l.record]; outbox != "" {
				text = "[" + outbox + "] " + text
			}
		}
		t.Row(when, text)
	}
}
