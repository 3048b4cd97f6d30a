//go:build full

package admin_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestHeldEventsAreNamedWithTheirHead(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	sub := mesh.Handle(mesh.RawRoute("ledger", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("the bank is down"))
	})
	sub.Ordered, sub.HoldOnFailure = true, true
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	e := meshtest.Event("ledger")
	written := env.Write(e, e)
	head, follower := written[0].Row.ID, written[1].Row.ID
	env.AwaitStatus(head, outbox.StatusFailed)
	meshtest.Await(t, "a held event", func() bool { row, _ := env.Row(follower); return row.Held })
	s.awaitText(base+"/overview", `"errorCode":"aggregate_held"`)
	for path, wants := range map[string][]string{
		"/events/" + follower:    {`"held":true`, `"heldBy":"` + head},
		"/events?status=pending": {`"held":true`, `"heldBy":"` + head},
		"/overview":              {e.AggregateID + " is held in ledger.", "events show " + head},
		"/subscriptions":         {`"holdOnFailure":true`},
		"/subscriptions/ledger":  {`"held":true`, `"eventId":"` + head, `"blocked":1`},
		"/trace/" + follower:     {`"state":"held"`, "held behind event " + head},
	} {
		r := s.ask("GET", base+path, "")
		for _, want := range wants {
			if !strings.Contains(string(r.body), want) {
				t.Errorf("GET %s: got %d %s; want %s in it", path, r.status, r.body, want)
			}
		}
	}
}
