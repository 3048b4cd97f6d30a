package remote

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/eventstate"
)

func newEvents(s *settings.Settings) *cobra.Command {
	get := (*client.Client).GetEvent
	cmd := newGroup(s, "events", "Inspect, replay and skip the outbox's events",
		newEventsList(s),
		newShow(s, eventResource, "Show events in full, with their attempts and failures", get, showEvent),
		newEventsSummary(s),
		newEventsEnqueue(s),
		newEventsWait(s),
		newEventsReplay(s),
		newEventsReplace(s),
		newEventsSkip(s),
		newEventsCancel(s),
		newEventsFail(s),
		newEventsMarkHandled(s),
	)
	completeNames(s, cmd)
	return cmd
}

func newEventsList(s *settings.Settings) *cobra.Command {
	var f eventFilter
	var p paging
	var sort string
	var text searchText
	var file exportFlags
	cmd := &cobra.Command{Use: "ls", Short: "List events, newest first", Args: settings.CheckArgs(cobra.NoArgs),
		Long: `List events, newest first. --status, --subscriber and --type take comma-separated values.
They and --aggregate-type may be repeated. --subscriber with the name of a tap selects its copies.

A terminal also says why events wait, and its list covers all outboxes. A pipe and -o json need
--outbox '*' for all outboxes. --export covers one outbox: name it with --outbox.`}
	withAPI(s, cmd, func(c *adminCall, _ []string) error {
		if err := f.resolve(c); err != nil {
			return err
		}
		// An ordered subscriber's postponed events may be waiting. Scripts rely on getting only retrying ones.
		if f.status == eventstate.Postponed && c.terminal() && !file.isSet() {
			f.byStatus = statusFilter{states: []string{eventstate.Waiting, eventstate.Running, eventstate.Retrying}}
		}
		f.byCopyTime = len(f.byStatus.states) == 0 && !c.terminal() // a script that polls with --since would miss late copies
		q := f.query()
		q.PayloadText = string(text)
		if sort != "created" { // the default stays out of the console's link
			q.Sort = client.ListEventsParamsSort(sort)
		}
		if c.json { // the answer carries the warning
			f.warnOfOtherClock(c, q, disputedPagesOfList)
		}
		var err error
		if file.isSet() {
			defer c.hintAtOutboxes()
			err = export(c, file, q, c.ExportEvents)
		} else {
			err = c.listEvents(&f, q, p)
		}
		if err == nil && !c.json {
			f.warnOfOtherClock(c, q, disputedPagesOfList)
		}
		if err == nil && text == "" { // counts cannot filter by it
			f.hintAtWaiting(c)
			f.hintAtUncopied(c)
		}
		return err
	})
	f.register(cmd, eventstate.All)
	text.registerForPayloads(cmd)
	cmd.Flags().StringVar(&sort, "sort", "created", "sort order: created (newest event first) or failed (latest failure first)")
	settings.CommandLineOnly(cmd, "sort")
	completeValues(cmd, "sort", "created", "failed")
	p.register(cmd)
	file.register(cmd)
	file.registerPayloads(cmd)
	return cmd
}

func (c *adminCall) listEvents(f *eventFilter, q client.ListEventsParams, p paging) error {
	if f.status == eventstate.Retrying && c.terminal() { // for scripts, the word includes a retry that is running
		q.State = client.EventStates{client.EventRetrying}
	}
	var notes progressNotes
	return listing[client.Event]{
		plural: "events",
		fetch: func(ctx context.Context, p paging) (any, error) {
			q.Limit, q.Cursor = p.limit, p.cursor
			return c.ListEvents(ctx, q)
		},
		sparse: q.Tenant != "" || len(q.State) > 0 || q.PayloadText != "" || !q.WrittenFrom.IsZero() || !q.WrittenTo.IsZero(),
		header: []string{"ID", "STATUS", "CREATED", "TYPE", "AGGREGATE", "CONSUMER", "RETRIES", "NEXT RETRY", "ERROR", "WHY"},
		piped:  []string{"ID", "CONSUMER", "TYPE", "AGGREGATE", "STATUS", "RETRIES", "NEXT RETRY", "ERROR", "CREATED"},
		shown:  f.columns(),
		row: func(e client.Event) []any {
			notes.add(e)
			if c.terminal() {
				e.CreatedAt = cmp.Or(e.WrittenAt, e.CreatedAt)
			}
			return []any{e.Id, eventStateCell(e.State, e.Status), e.CreatedAt, e.EventType, aggregateCell(e.AggregateType, e.AggregateId), e.Consumer,
				attemptsCell(e.Status, e.RetryCount, e.MaxRetries), e.NextRetryAt, errorCell(e.ErrorCode, e.ErrorMessage), whyCell(&e)}
		},
		below: notes.print,
	}.search(c, p, func(e client.Event) string { return e.Outbox })
}

// columns returns a terminal's columns for the events that the filter selects.
func (f *eventFilter) columns() []operate.Column {
	words := statusWords(f.status)
	only := func(wanted ...string) bool {
		return len(words) > 0 && !slices.ContainsFunc(words, func(word string) bool { return !slices.Contains(wanted, word) })
	}
	if only(eventstate.Scheduled, eventstate.Waiting, eventstate.Running, "pending", "dispatching") {
		return openEventColumns
	}
	return recordColumns(only(eventstate.Retrying, eventstate.Exhausted, "failed") || f.errorFilter.isSet() || f.isExhausted() != nil)
}

// summaryColumns are those of the summaries of events and commands.
var summaryColumns = []operate.Column{subscriberColumn, operate.Cut("TYPE", 26), operate.Cut("AGGREGATE TYPE", 14).Optional(3), statusColumn, operate.Whole("TOTAL"),
	operate.Whole("RETRYABLE"), operate.Whole("EXHAUSTED"), operate.Whole("POSTPONED").Optional(4), operate.Whole("SINCE").Optional(1),
	operate.Whole("LAST UPDATED").As("LAST").Optional(2), operate.Whole("NEXT RETRY").Optional(5)}

func newEventsSummary(s *settings.Settings) *cobra.Command {
	var f recordFilter
	cmd := &cobra.Command{Use: "summary", Short: "Count failing and skipped events by subscriber, type, aggregate type and status", Args: settings.CheckArgs(cobra.NoArgs)}
	byError := cmd.Flags().Bool("errors", false, "also group by error, and include the failures and waiting events of webhook endpoints")
	settings.CommandLineOnly(cmd, "errors")
	var text searchText
	text.register(cmd)
	var file exportFlags
	file.register(cmd)
	withAPI(s, cmd, func(c *adminCall, _ []string) error {
		if consumers := c.consumersOf(optionalList(f.consumer)); len(consumers) > 1 {
			return settings.NewUsageError(errors.New("a summary is of one subscriber: give --subscriber " + joinWithOr(consumers)))
		} else if len(consumers) == 1 {
			f.consumer = consumers[0]
		}
		if file.isSet() {
			filters := client.ListFailureGroupsParams{Consumer: f.consumer, EventType: f.recordType, AggregateType: f.aggregateType, ErrorText: string(text)}
			return export(c, file, filters, c.ExportFailureGroups)
		}
		if *byError || text != "" {
			return c.showFailureGroups(&f, text)
		}
		var freshness client.Freshness
		err := printOne(c, func(ctx context.Context) (client.EventSummary, error) {
			return c.SummarizeEvents(ctx, client.SummarizeEventsParams{Consumer: f.consumer, EventType: f.recordType, AggregateType: f.aggregateType})
		}, func(t *operate.Table, a operate.Answer[client.EventSummary]) {
			freshness = a.Value.Freshness
			t.Header("CONSUMER", "TYPE", "AGGREGATE TYPE", "STATUS", "TOTAL", "RETRYABLE", "EXHAUSTED", "LAST UPDATED", "POSTPONED", "SINCE", "NEXT RETRY")
			t.Terminal(summaryColumns...)
			for _, g := range a.Value.Groups {
				t.Row(g.Consumer, g.EventType, g.AggregateType, groupStateCell(g.Status), g.Total, g.Retryable, g.Exhausted, g.LastUpdatedAt, g.Postponed, g.FirstSeenAt, g.NextRetryAt)
			}
		})
		c.warnIfStale(err, freshness)
		return err
	})
	f.registerGroup(cmd, "eventType")
	return cmd
}

func (c *adminCall) warnIfStale(err error, f client.Freshness) {
	if err == nil && !f.Complete {
		c.printHint("The latest failure records could not be read; this is as of %s.", operate.Time(f.AsOf))
	}
}

func newEventsEnqueue(s *settings.Settings) *cobra.Command {
	return newEnqueue(s, "event", func(ctx context.Context, c *client.Client, key string, n *recordFlags) (enqueueResult, error) {
		e, err := c.EnqueueEvent(ctx, client.EventNew{Consumer: n.consumer, EventType: n.recordType, AggregateType: n.aggregateType, AggregateId: n.aggregateID, IdempotencyKey: n.key,
			TraceId: n.traceID, MaxRetries: n.retries(), NotBefore: n.notBefore.Time, ContentType: n.contentType, Headers: n.headers, Payload: n.json, PayloadBase64: n.base64},
			client.EnqueueEventParams{IdempotencyKey: key})
		return enqueueResult{e.Existing, e.Differs, e.Record.Id, e.Record}, err
	})
}
