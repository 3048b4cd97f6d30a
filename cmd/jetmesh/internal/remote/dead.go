package remote

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/compat"
)

// deadFilter holds the flags that select dead letters.
type deadFilter struct {
	errorFilter
	subscription, consumer, eventType string
}

func (f *deadFilter) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.subscription, "subscription", "", "only dead letters of this subscription, or of endpoint:NAME")
	flags.StringVar(&f.consumer, "consumer", "", "only dead letters of this consumer")
	flags.StringVar(&f.eventType, "type", "", "only this event type (eventType)")
	settings.CommandLineOnly(cmd, "subscription", "consumer", "type")
	f.errorFilter.register(cmd)
}

func (f *deadFilter) isSet() bool {
	return cmp.Or(f.subscription, f.consumer, f.eventType) != "" || f.errorFilter.isSet()
}

// chosenSource returns the outbox that --outbox names, or "". Without this filter, any outbox's server covers the dead
// letters of all.
func chosenSource(s *settings.Settings) string {
	if s.Admin.Outbox == client.AllOutboxes || compat.DeadLetterOutbox.Old() {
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
	cmd := newGroup(s, "dead", "Inspect, replay and discard dead letters",
		newDeadList(s),
		newShow(s, deadLetterResource, "Show dead letters in full", get, showDeadLetter),
		newDeadReplay(s),
		newDeadDiscard(s),
	)
	completeNames(s, cmd)
	return cmd
}

func newDeadList(s *settings.Settings) *cobra.Command {
	var f deadFilter
	var p paging
	var file exportFlags
	cmd := &cobra.Command{Use: "ls", Short: "List dead letters, newest first", Args: settings.CheckArgs(cobra.NoArgs)}
	withAPI(s, cmd, func(c *adminCall, _ []string) error {
		died := c.table().Text(operate.DualText{Terminal: "EXHAUSTED", Piped: "DIED"})
		q := client.ListDeadLettersParams{Subscription: f.subscription, Consumer: f.consumer, EventType: f.eventType, Source: chosenSource(s),
			Fingerprint: &f.groups, Variant: &f.variants, ErrorText: string(f.text)}
		if file.isSet() {
			return export(c, file, q, c.ExportDeadLetters)
		}
		return listing[client.DeadLetter]{
			plural: "dead letters",
			fetch: func(ctx context.Context, p paging) (any, error) {
				q.Limit, q.Cursor = p.limit, p.cursor
				return c.ListDeadLetters(ctx, q)
			},
			header: []string{"SEQ", "SUBSCRIPTION", died, "TYPE", "AGGREGATE", "ERROR", "RETRIES", "CONSUMER", "EVENT"},
			piped:  []string{"SEQ", "SUBSCRIPTION", "EVENT", "CONSUMER", "TYPE", "AGGREGATE", "RETRIES", "ERROR", died},
			row: func(d client.DeadLetter) []any {
				return []any{d.Seq, operate.Subscription(d.Subscription), d.DiedAt, d.EventType, aggregateName(d.AggregateType, d.AggregateId), errorCell(d.ErrorCode, d.ErrorMessage), d.RetryCount, d.Consumer, d.EventId}
			},
		}.run(c, p)
	})
	f.register(cmd)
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
		describe: func(answer any) string {
			r := answer.(client.Replayed)
			return fmt.Sprintf("was replayed: event %s is sent to subscription %s again (generation %d)", r.EventId, r.Subscription, r.Generation)
		}}
	cmd := newBulkReplay(s, deadLetterResource, bulkCommand{single: replayOne, hasFilter: f.isSet, batch: batchAction((*client.Client).PreviewReplayDeadLetters, (*client.Client).ReplayDeadLetters, func(r *bulkRequest) client.DeadLetterReplayBatch {
		return client.DeadLetterReplayBatch{Seqs: seqsOf(r.ids), Filter: f.bulkFilter(s, r), Preview: r.preview, Reason: r.reason, ResetRetries: r.resetRetries, PerSecond: r.perSecond,
			LeaveOutOvertaken: r.leaveOutOvertaken}
	})})
	f.register(cmd)
	return cmd
}

func newDeadDiscard(s *settings.Settings) *cobra.Command {
	var f deadFilter
	one := action{name: "discard", short: "Remove dead letters; the events' rows and failure records stay",
		do: func(ctx context.Context, c *client.Client, id string, a *actionFlags) (any, error) {
			return c.DiscardDeadLetter(ctx, seqOf(id), client.Action{Reason: a.reason}, client.DiscardDeadLetterParams{IdempotencyKey: a.idempotencyKey(id)})
		},
		describe: func(any) string { return "was removed" }}
	cmd := newBulkMark(s, deadLetterResource, bulkCommand{verb: verbDiscard, single: one, hasFilter: f.isSet, batch: batchAction((*client.Client).PreviewDiscardDeadLetters, (*client.Client).DiscardDeadLetters, func(r *bulkRequest) client.DeadLetterBatch {
		return client.DeadLetterBatch{Seqs: seqsOf(r.ids), Filter: f.bulkFilter(s, r), Preview: r.preview, Reason: r.reason, PerSecond: r.perSecond}
	})})
	f.register(cmd)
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
		Fingerprint: f.groups, Variant: f.variants, ErrorText: string(f.text)}
}
