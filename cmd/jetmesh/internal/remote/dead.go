package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
)

// deadFilter holds the flags that select dead letters.
type deadFilter struct {
	errorFilter
	subscriber, eventType string

	subscription, consumer string // the API's two parts of a subscriber; a hidden flag selects by each
	latest                 bool   // leave out an event's earlier dead letters
}

func (f *deadFilter) register(s *settings.Settings, cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.subscriber, "subscriber", "", "only this subscriber, or endpoint:NAME")
	flags.StringVar(&f.subscription, "subscription", "", "")
	flags.StringVar(&f.consumer, "consumer", "", "")
	flags.Lookup("subscription").Hidden = true
	flags.Lookup("consumer").Hidden = true
	flags.StringVar(&f.eventType, "type", "", "only this event type (eventType)")
	settings.CommandLineOnly(cmd, "subscriber", "subscription", "consumer", "type")
	completeWith(cmd, "subscriber", CompleteSubscriptions(s))
	completeWith(cmd, "subscription", CompleteSubscriptions(s))
	completeWith(cmd, "consumer", completeConsumers(s))
	f.errorFilter.register(cmd)
}

func (f *deadFilter) isSet() bool {
	return cmp.Or(f.subscriber, f.subscription, f.consumer, f.eventType) != "" || f.errorFilter.isSet()
}

// resolve turns the flags into the API's filter. A subscriber is the subscription of that name, also a removed one that
// has left dead letters. Otherwise it is the consumer of that name at its owner.
func (f *deadFilter) resolve(c *adminCall) (err error) {
	if f.subscriber != "" && f.subscription != "" {
		return settings.NewUsageError(errors.New("--subscriber and --subscription both name the subscription: give only one"))
	}
	f.subscription, err = c.endpoints.Subscription(cmp.Or(f.subscriber, f.subscription))
	if err != nil || f.subscription != f.subscriber || f.subscriber == "" || f.consumer != "" {
		return err
	}
	subs := c.subscriptions()
	named := slices.ContainsFunc(subs, func(sub client.Subscription) bool { return sub.Name == f.subscriber && sub.Exists })
	owner := ownerOf(subs, f.subscriber)
	if owner == nil || named {
		return nil
	}
	left, err := c.ListDeadLetters(withoutLink(c.ctx), client.ListDeadLettersParams{Subscription: f.subscriber, Limit: 1})
	if err != nil {
		return err
	}
	if len(left.Items) > 0 {
		c.printHint("These are the dead letters of the removed subscription %s. Its events now go to --subscriber %s.", f.subscriber, owner.Name)
		return nil
	}
	f.subscription = owner.Name
	f.consumer = f.subscriber
	return nil
}

// chosenSource returns the outbox that --outbox names, or "". Without this filter, any outbox's server covers the dead
// letters of all.
func chosenSource(s *settings.Settings) string {
	if s.Admin.Outbox == client.AllOutboxes {
		return ""
	}
	return s.Admin.Outbox
}

// seqOf parses a dead letter's sequence number, which [resource.ids] has already validated.
func seqOf(id string) int64 {
	seq, _ := strconv.ParseInt(id, 10, 64)
	return seq
}

func newDead(s *settings.Settings) *cobra.Command {
	get := func(c *client.Client, ctx context.Context, id string) (client.DeadLetter, error) {
		return c.GetDeadLetter(ctx, seqOf(id))
	}
	return newGroup(s, "dead", "Inspect, replay and discard dead letters, the stored copies of exhausted events",
		newDeadList(s),
		newShow(s, deadLetterResource, "Show dead letters in full", get, showDeadLetter),
		newDeadReplay(s),
		newDeadDiscard(s),
	)
}

func newDeadList(s *settings.Settings) *cobra.Command {
	var f deadFilter
	var p paging
	var file exportFlags
	cmd := &cobra.Command{Use: "ls", Short: "List dead letters, newest first", Args: settings.CheckArgs(cobra.NoArgs),
		Long: `List dead letters, newest first.

An event gets another dead letter each time that a replay fails. A terminal shows only the latest.
A pipe, -o json and --export have all of them.`}
	history := cmd.Flags().Bool("history", false, "on a terminal, also list an event's earlier dead letters")
	settings.CommandLineOnly(cmd, "history")
	withAPI(s, cmd, func(c *adminCall, _ []string) error {
		if err := f.resolve(c); err != nil {
			return err
		}
		q := client.ListDeadLettersParams{Subscription: f.subscription, Consumer: f.consumer, EventType: f.eventType, Source: chosenSource(s),
			Fingerprint: &f.groups, Variant: &f.variants, ErrorText: string(f.text)}
		if file.isSet() {
			return export(c, file, q, c.ExportDeadLetters)
		}
		q.Latest = c.terminal() && !*history
		return listing[client.DeadLetter]{
			plural: "dead letters",
			fetch: func(ctx context.Context, p paging) (any, error) {
				q.Limit, q.Cursor = p.limit, p.cursor
				return c.ListDeadLetters(ctx, q)
			},
			header: []string{"SEQ", "SUBSCRIPTION", "DIED", "TYPE", "AGGREGATE", "ERROR", "RETRIES", "CONSUMER", "EVENT", "OUTBOX"},
			piped:  []string{"SEQ", "SUBSCRIPTION", "EVENT", "CONSUMER", "TYPE", "AGGREGATE", "RETRIES", "ERROR", "DIED"},
			shown: []operate.Column{operate.Whole("SEQ"), operate.Cut("TYPE", 20), aggregateColumn, operate.Cut("SUBSCRIPTION", 14), outboxColumn, operate.Cut("ERROR", 30),
				operate.Whole("RETRIES").As("ATTEMPTS").Optional(1), operate.Whole("DIED").As("AGE")},
			row: func(d client.DeadLetter) []any {
				return []any{d.Seq, operate.Subscription(d.Subscription), d.DiedAt, d.EventType, aggregateCell(d.AggregateType, d.AggregateId), errorCell(d.ErrorCode, d.ErrorMessage), d.RetryCount, d.Consumer, d.EventId, d.Outbox}
			},
		}.run(c, p)
	})
	f.register(s, cmd)
	p.register(cmd)
	file.register(cmd)
	return cmd
}

func newDeadReplay(s *settings.Settings) *cobra.Command {
	var f deadFilter
	replayOne := action{name: "replay", flags: actionFlags{hasReset: true},
		do: func(ctx context.Context, c *client.Client, id string, a *actionFlags) (any, error) {
			return c.ReplayDeadLetter(ctx, seqOf(id), client.ReplayAction{Reason: a.reason, ResetRetries: a.resetRetries}, client.ReplayDeadLetterParams{IdempotencyKey: a.idempotencyKey(id)})
		},
		describe: func(t *operate.Table, answer any) string {
			r := answer.(client.Replayed)
			return t.Text(operate.DualText{
				Terminal: fmt.Sprintf("was replayed: event %s is sent to %s again", r.EventId, t.Subscription(r.Subscription)),
				Piped:    fmt.Sprintf("was replayed: event %s is sent to subscription %s again (generation %d)", r.EventId, r.Subscription, r.Generation),
			})
		}}
	resolve := func(c *adminCall) error {
		f.latest = f.isSet() && c.terminal() // as `dead ls` counts there; the job would refuse the others
		return f.resolve(c)
	}
	cmd := newBulkReplay(s, deadLetterResource, bulkCommand{single: replayOne, hasFilter: f.isSet, resolve: resolve, batch: batchAction((*client.Client).PreviewReplayDeadLetters, (*client.Client).ReplayDeadLetters, func(r *bulkRequest) client.DeadLetterReplayBatch {
		return client.DeadLetterReplayBatch{Seqs: seqsOf(r.ids), Filter: f.bulkFilter(s, r), Preview: r.preview, Reason: r.reason, ResetRetries: r.resetRetries, PerSecond: r.perSecond,
			LeaveOutOvertaken: r.leaveOutOvertaken}
	})})
	f.register(s, cmd)
	return cmd
}

func newDeadDiscard(s *settings.Settings) *cobra.Command {
	var f deadFilter
	one := action{name: "discard", short: "Remove dead letters; the events' rows and failure records stay",
		do: func(ctx context.Context, c *client.Client, id string, a *actionFlags) (any, error) {
			return c.DiscardDeadLetter(ctx, seqOf(id), client.Action{Reason: a.reason}, client.DiscardDeadLetterParams{IdempotencyKey: a.idempotencyKey(id)})
		},
		describe: func(*operate.Table, any) string { return "was removed" }}
	cmd := newBulkMark(s, deadLetterResource, bulkCommand{verb: verbDiscard, single: one, hasFilter: f.isSet, resolve: f.resolve, batch: batchAction((*client.Client).PreviewDiscardDeadLetters, (*client.Client).DiscardDeadLetters, func(r *bulkRequest) client.DeadLetterBatch {
		return client.DeadLetterBatch{Seqs: seqsOf(r.ids), Filter: f.bulkFilter(s, r), Preview: r.preview, Reason: r.reason, PerSecond: r.perSecond}
	})})
	cmd.Long += "\n\nAn event that was exhausted several times has several dead letters. A filter removes all of them.\nA number removes one, and the list then shows the one before."
	f.register(s, cmd)
	return cmd
}

func seqsOf(ids []string) (seqs []int64) {
	for _, id := range ids {
		seqs = append(seqs, seqOf(id))
	}
	return seqs
}

// bulkFilter returns the filter for a bulk request, or nil if the request selects by ids or by a preview.
func (f *deadFilter) bulkFilter(s *settings.Settings, r *bulkRequest) *client.DeadLetterFilter {
	if !r.byFilter() {
		return nil
	}
	return &client.DeadLetterFilter{Subscription: f.subscription, Consumer: f.consumer, EventType: f.eventType, Source: chosenSource(s),
		Fingerprint: f.groups, Variant: f.variants, ErrorText: string(f.text), Latest: f.latest}
}
