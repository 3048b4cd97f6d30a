//go:build full

package admin_test

import (
	"slices"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

// The first relay gives a database made from a template a new id. The id from before must not show up as another outbox.
//
//test:slow
func TestOutboxIsListedOnceWhenAdminStartsFirst(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	if _, err := env.Pool.Exec(t.Context(), outbox.DefaultSchema.SQL(`update {{schema}}.meta set home = 'template'`)); err != nil {
		t.Fatal(err)
	}
	s := serve(t, env)
	overview := func() client.Overview { return answer[client.Overview](t, s.ask("GET", base+"/overview", "")) }
	looks := map[int64]bool{}
	meshtest.Await(t, "the server to look three times", func() bool {
		if o := overview(); o.State == "ok" {
			looks[o.AsOf.UnixNano()] = true
		}
		return len(looks) >= 3
	})

	env.Relay(outbox.RelayConfig{})
	var listed []client.Outbox
	meshtest.Await(t, "the outbox to be listed under its new id", func() bool {
		o := overview()
		listed = o.Outboxes
		return o.Relay.LeaseHolder != "" && slices.ContainsFunc(listed, func(o client.Outbox) bool { return o.Own })
	})
	if len(listed) != 1 {
		t.Errorf("listed outboxes: got %+v; want one", listed)
	}
}
