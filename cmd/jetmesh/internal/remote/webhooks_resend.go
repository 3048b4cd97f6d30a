package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/text/quantity"
)

// endpointRange holds the flags of a job over an endpoint's events in a time range.
type endpointRange struct {
	act          actionFlags
	bulk         bulkFlags
	since, until operate.TimeFlag
	missed       bool
}

// register adds the flags. when says which time of an event they mean.
func (r *endpointRange) register(cmd *cobra.Command, v verb, when string) {
	cmd.Flags().Var(&r.since, "since", "events "+when+" from this time on: 2026-01-31T08:00:00Z, or 90m ago")
	cmd.Flags().Var(&r.until, "until", "end of the range (default: now)")
	settings.CommandLineOnly(cmd, "since", "until")
	r.act.register(cmd)
	r.bulk.register(cmd, v)
}

func newWebhooksResend(s *settings.Settings) *cobra.Command {
	var r endpointRange
	cmd := &cobra.Command{Use: "resend ID (EVENT... | --since TIME | --missed)", Short: "Send events to an endpoint again, also those that it has handled",
		Args: settings.CheckArgs(cobra.MinimumNArgs(1)),
		Long: `Send events to an endpoint again, also those that it has handled.

Give the events' ids, or - to read them from stdin. With --since, a job sends all events of a time
range. To send only the exhausted ones, use jetmesh webhooks replay-exhausted.

With --missed, it sends the tenants' events, of every outbox, that the endpoint did not get before it
had --tenant or --all-tenants.`}
	withAPI(s, cmd, func(c *adminCall, args []string) error {
		byRange := !r.since.Time.IsZero() || !r.until.Time.IsZero() || r.bulk != bulkFlags{}
		switch {
		case r.missed && (len(args) > 1 || !r.since.Time.IsZero() || !r.until.Time.IsZero()):
			return settings.NewUsageError(errors.New("--missed knows its events: give neither ids nor a time range"))
		case r.missed:
			return r.resendMissed(c, args[0])
		case len(args) == 1 && !byRange:
			return settings.NewUsageError(errors.New("give --since, such as 24h, or at least one event id, or - for stdin"))
		case len(args) == 1:
			return r.run(c, args[0], verbResend)
		case byRange:
			return settings.NewUsageError(errors.New("give event ids or a time range, not both; the flags of a job, such as --dry-run, need a time range"))
		}
		return c.resendEvents(args[0], args[1:], &r.act)
	})
	r.register(cmd, verbResend, "written")
	r.bulk.registerAllOutboxes(cmd)
	cmd.Flags().BoolVar(&r.missed, "missed", false, "the events that it did not get before its tenants were chosen")
	settings.CommandLineOnly(cmd, "missed")
	return cmd
}

func (r *endpointRange) resendMissed(c *adminCall, endpoint string) error {
	ids, err := c.ids(endpointResource, []string{endpoint})
	if err != nil {
		return err
	}
	e, err := c.GetWebhookEndpoint(c.ctx, ids[0])
	if err != nil {
		return err
	}
	if e.Unsent == nil || e.Unsent.TenantsSince.IsZero() {
		c.printHint("The endpoint has missed no tenant's events.")
		return nil
	}
	r.since.Time = e.Unsent.TenantsSince
	r.bulk.allOutboxes = true
	return r.run(c, ids[0], verbResend)
}

// newWebhooksReplayExhausted has no --all-outboxes, because dead letters belong to the whole mesh.
func newWebhooksReplayExhausted(s *settings.Settings) *cobra.Command {
	var r endpointRange
	cmd := &cobra.Command{Use: "replay-exhausted ID --since TIME", Short: "Replay an endpoint's exhausted events of a time range", Args: settings.CheckArgs(cobra.ExactArgs(1))}
	withAPI(s, cmd, func(c *adminCall, args []string) error { return r.run(c, args[0], verbReplay) })
	r.register(cmd, verbReplay, "exhausted")
	return cmd
}

// run resends all events of the range, or replays the exhausted ones.
func (r *endpointRange) run(c *adminCall, endpoint string, v verb) error {
	if r.since.Time.IsZero() {
		return settings.NewUsageError(errors.New("give --since, such as 24h or 2026-01-31T08:00:00Z"))
	}
	ids, err := c.ids(endpointResource, []string{endpoint})
	if err != nil {
		return err
	}
	keyGiven := r.act.key != ""
	if err := r.act.prepare(1); err != nil {
		return err
	}
	body := client.WebhookReplay{From: r.since.Time, To: r.until.Time, FailedOnly: v == verbReplay, MissedOnly: r.missed, Reason: r.act.reason, PerSecond: r.bulk.perSecond}
	times := "--since " + body.From.Format(time.RFC3339Nano) + " "
	if !body.To.IsZero() {
		times += "--until " + body.To.Format(time.RFC3339Nano) + " "
	}
	if r.missed {
		times = ""
	}
	return c.runBatch(eventResource, v, batch{
		repeatFlags: times,
		startsEmpty: func(ctx context.Context) bool { return !body.FailedOnly && c.hasMissed(ctx, ids[0]) },
		preview: func(ctx context.Context) (client.BatchPreview, error) {
			return c.PreviewReplayToWebhookEndpoint(ctx, ids[0], body)
		},
		start: func(ctx context.Context, key, preview string) (client.Job, error) {
			body.Preview = preview
			return c.ReplayToWebhookEndpoint(ctx, ids[0], body, client.ReplayToWebhookEndpointParams{IdempotencyKey: key})
		},
	}, r.bulk, r.act.key, keyGiven)
}

// resendEvents sends events to one endpoint again, whatever their earlier outcome.
func (c *adminCall) resendEvents(name string, events []string, flags *actionFlags) error {
	endpoint, err := c.ids(endpointResource, []string{name})
	if err != nil {
		return err
	}
	ids, err := eventResource.ids(c.cmd, events)
	if err != nil {
		return err
	}
	if err := flags.prepare(len(ids)); err != nil {
		return err
	}
	return c.forEach(eventResource.noun, ids, flags.key, func(id string) error {
		return c.inFoundOutbox(eventResource, findWrittenOrPublishedEvent, id, func() error {
			answer, err := operate.Call(c.ctx, func(ctx context.Context) (client.WebhookRedelivered, error) {
				return c.RedeliverToWebhookEndpoint(ctx, endpoint[0], client.WebhookRedelivery{EventId: id, Reason: flags.reason}, client.RedeliverToWebhookEndpointParams{IdempotencyKey: flags.idempotencyKey(id)})
			})
			if err != nil {
				return err
			}
			if c.json {
				return c.printJSON(answer.Body)
			}
			_, err = fmt.Fprintf(c.out, "event %s is queued for the endpoint\n", operate.Printable(id))
			return err
		})
	})
}

// hasMissed reports whether an endpoint's health says that it has missed events.
func (c *adminCall) hasMissed(ctx context.Context, endpoint string) bool {
	e, err := c.GetWebhookEndpoint(ctx, endpoint)
	if err != nil || e.Health == nil || e.Health.Conditions == nil {
		return false
	}
	return slices.ContainsFunc(*e.Health.Conditions, func(c client.HealthCondition) bool { return c.State == subhealth.Missed })
}

// hintAtMissingCopies tells of the published events that a bulk action cannot reach. Only a filter of events has a warning.
func (c *adminCall) hintAtMissingCopies(n int, warning string) {
	if warning != "" {
		c.printHint("%s", operate.Wrap(operate.Printable(warning), 2, operate.Width(c.errs)))
	} else if n > 0 {
		c.printHint("Left out: %s without a copy for endpoints.\nNo endpoint took the type then, or the copy was purged.", quantity.Grouped(n, "published event"))
	}
}
