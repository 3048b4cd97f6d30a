//go:build full

package admin_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

func TestOverviewNamesADueEventWhoseKeyIsTaken(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	due, other := meshtest.Event("mail"), meshtest.Event("billing")
	due.IdempotencyKey = "k"
	due.NotBefore = time.Now().Add(-time.Second).Truncate(time.Second)
	other.IdempotencyKey = "k"
	id, holder := env.Write(due)[0].Row.ID, env.Write(other)[0].Row.ID
	env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the relay to try", func() (tried bool) {
		return env.Pool.QueryRow(t.Context(), `select blocked_by is not null from mesh.scheduled`).Scan(&tried) == nil && tried
	})
	s := serve(t, env)
	named := func() (c client.Cause) {
		causes := as[client.Overview](s, s.token, "GET", "/overview", "", 200).Causes
		if i := slices.IndexFunc(causes, func(c client.Cause) bool { return c.SampleId == id }); i >= 0 {
			c = causes[i]
		}
		return c
	}
	var c client.Cause
	meshtest.Await(t, "the cause", func() bool { c = named(); return c.NeedsPerson })
	if c.ErrorCode != "scheduled_key_taken" || c.Count != 1 || !c.Since.Equal(due.NotBefore) || !strings.Contains(c.Text, holder+" (order.created for billing)") {
		t.Errorf("the cause is %+v; want scheduled_key_taken for one event since %s, naming %s", c, due.NotBefore, holder)
	}
	if err := outbox.DefaultSchema.Cancel(t.Context(), env.Pool, id); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the cause to end", func() bool { return !named().NeedsPerson })
}
