package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// subsRead builds a command that reads subscriptions. With a NATS URL it reads from NATS, which also has gaps and former names, and
// needs no admin server. Otherwise it uses the admin API, which needs only a token.
func subsRead(s *settings, cmd *cobra.Command, useAPI func(*settings, *cobra.Command), read func(context.Context, *mesh.Mesh, io.Writer, []string) error) *cobra.Command {
	cmd.Long = cmd.Short + `.

With --nats-url the command reads from NATS, as the admin user of nats.conf. Otherwise it uses the
admin API, which reports neither gaps nor former names.`
	useAPI(s, cmd)
	ask := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if s.natsURL == "" {
			return ask(cmd, args)
		}
		return withSubscriptions(s, cmd, func(ctx context.Context, m *mesh.Mesh) error { return read(ctx, m, cmd.OutOrStdout(), args) })
	}
	return cmd
}

// withSubscriptions is withMesh with the exit codes of the admin API, so that scripts need not know which server answered.
func withSubscriptions(s *settings, cmd *cobra.Command, do func(ctx context.Context, m *mesh.Mesh) error) error {
	return asTheAPI(withMesh(s, cmd, do))
}

// asTheAPI gives an error the exit code and, with -o json, the code of the admin API.
func asTheAPI(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, mesh.ErrNoSubscription):
		return operate.NotFound(err.Error())
	case errors.Is(err, mesh.ErrInUse), errors.Is(err, outbox.ErrRelayWorks), errors.As(err, new(*mesh.ChangeError)), errors.As(err, new(*outbox.AdoptionError)):
		return operate.Conflict(err.Error())
	case errors.As(err, new(*mesh.FieldError)):
		return newUsageError(err)
	case errors.Is(err, nats.ErrAuthorization), errors.Is(err, nats.ErrPermissionViolation):
		return operate.Denied(err.Error())
	case mesh.Unreachable(err):
		return operate.Unreachable(err.Error())
	}
	return err
}

// listSubscriptions makes cmd list the subscriptions through the admin API.
func listSubscriptions(s *settings, cmd *cobra.Command) { withAPI(s, addAPIFlags(s, cmd), listAsked) }

// showOneSubscription makes cmd show one subscription through the admin API.
func showOneSubscription(s *settings, cmd *cobra.Command) { withAPI(s, addAPIFlags(s, cmd), showAsked) }

func listAsked(c *adminCall, _ []string) error {
	return one(c, c.ListSubscriptions, func(t *operate.Table, a operate.Answer[client.SubscriptionList]) {
		t.Header("NAME", "KIND", "LAG", "ACK PENDING", "PARKED", "STATE", "FLOOR", "CONSUMERS")
		t.Piped("NAME", "KIND", "CONSUMERS", "LAG", "ACK PENDING", "PARKED", "FLOOR", "STATE")
		for _, sub := range a.Value.Items {
			t.Row(operate.Subscription(sub.Name), sub.Kind, sub.Lag, sub.AckPending, sub.Parked, askedState(sub), sub.Floor, strings.Join(sub.Consumers, ","))
		}
	})
}

func showAsked(c *adminCall, args []string) error {
	name, err := c.endpoints.subscription(args[0])
	if err != nil {
		return err
	}
	return one(c, func(ctx context.Context) (client.Subscription, error) {
		return c.GetSubscription(ctx, name)
	}, func(t *operate.Table, a operate.Answer[client.Subscription]) {
		sub := a.Value
		t.Field("name", operate.Subscription(sub.Name))
		t.Field("kind", sub.Kind)
		t.Field("consumers", strings.Join(sub.Consumers, ", "))
		t.Field("state", askedState(sub))
		t.Field("lag", fmt.Sprintf("%d pending, %d unacked, %d of them retrying", sub.Lag, sub.AckPending, sub.Parked))
		t.Field("answered", fmt.Sprintf("up to message %d", sub.Floor))
		if sub.Counts != nil {
			t.Field("events", countsText(sub.Counts))
		}
		for i, key := range sub.BlockedKeys {
			if i < len(sub.BlockedAggregates) { // an older server sends only the keys
				key = blockedText(key, sub.BlockedAggregates[i].EventId, sub.BlockedAggregates[i].Blocked)
			}
			t.Field("blocked", key)
		}
		for _, h := range sub.Hung {
			t.Field("hung handlers", fmt.Sprintf("%d in process %s since %s; restart it", h.Handlers, h.Instance, operate.Time(h.Since)))
		}
		for _, p := range sub.PassedOver {
			why := "no handler"
			if p.NeedsRefill {
				why = "has a handler now; jetmesh doctor prints the refill"
			}
			t.Field("passed over", fmt.Sprintf("%s of %s: %s", p.EventType, p.Consumer, why))
		}
	})
}

func blockedText(aggregate, eventID string, followers int) string {
	if followers <= 0 {
		return fmt.Sprintf("%s by event %s", aggregate, eventID)
	}
	return fmt.Sprintf("%s: %d behind event %s", aggregate, followers, eventID)
}

func askedState(sub client.Subscription) string {
	switch {
	case !sub.Exists:
		return "removed"
	case sub.Paused:
		return "paused until " + operate.Time(sub.PausedUntil)
	}
	return "active"
}
