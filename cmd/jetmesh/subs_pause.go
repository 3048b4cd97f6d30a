package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
)

var ofSubscriptions = kind{noun: "subscription", command: "subs", id: "NAME"}

func newSubsPause(s *settings) *cobra.Command {
	until := operate.Moment{Ahead: true}
	pause := action{name: "pause", short: "Pause subscriptions in all their processes, until a given time",
		do: func(ctx context.Context, c *client.Client, id string, a *actFlags) (any, error) {
			return c.PauseSubscription(ctx, id, client.PauseAction{Until: until.Time, Reason: a.reason}, client.PauseSubscriptionParams{IdempotencyKey: a.keyOf(id)})
		},
		told: toldOfSubscription}
	cmd := newAction(s, ofSubscriptions, pause)
	cmd.Flags().Var(&until, "until", "when the pause ends: a time like 2026-01-31T08:00:00Z, or from now, 90m or 7d (required)")
	argument(cmd, "until")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if err := ofSubscriptions.oneOrMore()(cmd, args); err != nil {
			return err
		}
		if until.Time.IsZero() {
			return newUsageError(errors.New("until when? Give --until, a time or a duration like 90m"))
		}
		return nil
	}
	cmd.ValidArgsFunction = completeSubscriptions(s)
	return addAPIFlags(s, cmd)
}

func newSubsResume(s *settings) *cobra.Command {
	resume := action{name: "resume", short: "Resume paused subscriptions",
		do: func(ctx context.Context, c *client.Client, id string, a *actFlags) (any, error) {
			return c.ResumeSubscription(ctx, id, client.Action{Reason: a.reason}, client.ResumeSubscriptionParams{IdempotencyKey: a.keyOf(id)})
		},
		told: toldOfSubscription}
	cmd := newAction(s, ofSubscriptions, resume)
	cmd.ValidArgsFunction = completeSubscriptions(s)
	return addAPIFlags(s, cmd)
}

func toldOfSubscription(answer any) string {
	sub := answer.(client.Subscription)
	switch {
	case !sub.Paused:
		return "was resumed"
	case sub.PausedUntil.IsZero():
		return "is paused"
	}
	return "is paused until " + operate.Time(sub.PausedUntil)
}
