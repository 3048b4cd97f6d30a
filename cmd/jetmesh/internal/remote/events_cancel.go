package remote

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/cmd/jetmesh/internal/settings"
)

func newEventsCancel(s *settings.Settings) *cobra.Command {
	var retry, skip bool
	var subscriber string
	cmd := newAction(s, eventResource, action{name: "cancel", short: "Cancel a running handler, and retry or skip its event",
		do: func(ctx context.Context, c *client.Client, id string, a *actionFlags) (any, error) {
			body := client.CancelAction{Subscription: subscriber, Reason: a.reason}
			if skip {
				return c.CancelRunAndSkip(ctx, id, body, client.CancelRunAndSkipParams{IdempotencyKey: a.idempotencyKey(id)})
			}
			return c.CancelRun(ctx, id, body, client.CancelRunParams{IdempotencyKey: a.idempotencyKey(id)})
		},
		describe: func(_ *operate.Table, answer any) string {
			cancelled := answer.(client.CancelledRun)
			return "in " + cancelled.Run.Subscription + ": " + cancelled.Text
		},
		warn: warnOfDeadProcess})
	cmd.Long = `Cancel a running handler, and retry or skip its event. jetmesh subs show lists the running handlers.

This ends the handler's context, and waits up to ten seconds for the handler to return. If it still returns nil, its event is handled. But a transactional handler can no longer commit. A call that the handler has made may have taken effect.`
	cmd.Flags().BoolVar(&retry, "retry", false, "run the event again; it loses no attempt, and keeps its order")
	cmd.Flags().BoolVar(&skip, "skip", false, "skip the event")
	cmd.Flags().StringVar(&subscriber, "subscriber", "", "cancel the run of this subscriber, if several run the event")
	settings.CommandLineOnly(cmd, "retry", "skip", "subscriber")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if err := eventResource.oneOrMore()(cmd, args); err != nil {
			return err
		}
		if retry == skip {
			return settings.NewUsageError(errors.New("what happens to the event? Give either --retry or --skip"))
		}
		return nil
	}
	return cmd
}

// warnOfDeadProcess says what becomes of an event whose process has not answered, and how to run it sooner.
func warnOfDeadProcess(answer any) string {
	cancelled := answer.(client.CancelledRun)
	next, run := cancelled.IfDead, cancelled.Run
	if next == nil {
		return ""
	}
	when := "now"
	if next.WithinSeconds > 0 {
		when = "within " + roughSpan(float64(next.WithinSeconds))
	}
	text := "If that process has died, NATS delivers the event again " + when + "."
	switch {
	case next.NoProcess:
		return text + "\nBut no other process runs " + run.Subscription + ", so the event waits until you start one."
	case next.Ordered:
		return text + "\nAnother process takes over, and keeps the order. A skip and a replay would break it."
	case next.WithinSeconds == 0:
		return text
	}
	return text + fmt.Sprintf(" To run it now:\n  jetmesh events skip %s &&\n  jetmesh events replay %[1]s", run.EventId)
}
