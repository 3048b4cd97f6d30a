//go:build full

package admin_test

import (
	"slices"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/outbox"
)

func TestOverviewNamesPublishedEventsThatWaitForARelay(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	exec := func(sql string) {
		t.Helper()
		if _, err := env.Pool.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	s := serve(t, env)
	exec(`insert into mesh.topic_event (id, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, created_at)
		values (gen_random_uuid(), 'order.placed', 'order', 'O-1', '{}', 'application/json', 't', now() - interval '1 hour')`)
	cause := func() (c client.Cause) {
		causes := as[client.Overview](s, s.token, "GET", "/overview", "", 200).Causes
		if i := slices.IndexFunc(causes, func(c client.Cause) bool { return strings.HasPrefix(c.ErrorCode, "topic_") }); i >= 0 {
			c = causes[i]
		}
		return c
	}
	var c client.Cause
	meshtest.Await(t, "the cause", func() bool {
		exec(`update mesh.meta set lease_holder = 'relay-1', lease_epoch = 1, lease_until = now() + interval '9 seconds'`)
		c = cause()
		return c.ErrorCode == "topic_relay_failing"
	})
	if !c.NeedsPerson || c.Count != 1 || !strings.Contains(c.Text, "relay-1 has not begun to work on them") {
		t.Errorf("got %+v, want one event that waits for relay-1", c)
	}
	exec(`update mesh.meta set lease_until = now()`)
	env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the cause to end", func() bool { return cause().ErrorCode == "" })
}

func TestOverviewNamesTheLeaseHolderThatCopiesNothing(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	_, stop := env.Relay(outbox.RelayConfig{})
	s.awaitOwnRelay()
	var state operator.State
	meshtest.Await(t, "the relay's name", func() bool {
		state, _ = operator.DefaultSchema.State(t.Context(), env.Pool)
		return state.Lease.Holder != ""
	})
	stop()
	_, err := env.Pool.Exec(t.Context(), `insert into mesh.topic_event (id, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, created_at)
		values (gen_random_uuid(), 'order.placed', 'order', 'O-1', '{}', 'application/json', 't', now() - interval '1 hour')`)
	if err != nil {
		t.Fatal(err)
	}
	for holder, epoch := range map[string]int64{"in-the-backup": 0, "recovering (starting)": 1000, state.Lease.Holder: 1000} {
		meshtest.Await(t, "a cause that names "+holder, func() bool {
			_, err := env.Pool.Exec(t.Context(), `update mesh.meta set lease_holder = $1, lease_epoch = $2, lease_until = now() + interval '9 seconds'`, holder, epoch)
			return err == nil && slices.ContainsFunc(decoded[client.Overview](s, "GET", "/overview", "").Causes, func(c client.Cause) bool {
				return c.ErrorCode == "topic_relay_failing" && strings.Contains(c.Text, strings.TrimSuffix(holder, " (starting)"))
			})
		})
	}
}
