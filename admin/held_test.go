//go:build full

package admin_test

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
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
		"/subscriptions":         {`"ordered":true`},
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

func TestEventsThatWaitFiveMinutesBehindAnotherAlert(t *testing.T) {
	paged(t, func(t *testing.T, p *pagedMesh) {
		p.relay()
		p.serve(p.Pool)
		postponing := mesh.Postpone(time.Hour, errors.New("not paid yet"))
		m, _ := p.Handle(returning("shipping", postponing), returning("alone", postponing), meshtest.Unordered(returning("jobs", postponing)))
		head := p.Write(meshtest.Event("shipping"), meshtest.Event("alone"), meshtest.Event("jobs"))[0].Row.ID
		time.Sleep(10 * time.Minute)
		follower := p.Write(meshtest.Event("shipping"), meshtest.Event("jobs"))[0].Row.ID
		time.Sleep(4*time.Minute + 30*time.Second)
		p.expectAlerts()
		time.Sleep(2 * time.Minute)
		p.expectAlerts("subscription.unhealthy: shipping needs attention")

		subs, err := engine.Of(m).Registry.Subscriptions(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		c := subhealth.Read(t.Context(), subhealth.Sources{Mesh: m, DB: p.Pool, Schema: outbox.DefaultSchema}, subs).All(subs)["shipping"].Conditions[0]
		if !strings.Contains(c.Evidence, "behind event "+head) || !regexp.MustCompile(`replay or skip.*subs set shipping --unordered`).MatchString(c.Remedy) {
			t.Errorf("got %s; %s", c.Evidence, c.Remedy)
		}
		if err := engine.Of(m).Registry.SetSubscription(t.Context(), "shipping", mesh.Settings{Ordered: new(false)}, 0); err != nil {
			t.Fatal(err)
		}
		p.AwaitStatus(follower, outbox.StatusFailed) // it is postponed too
	})
}

func TestOverviewNamesDeadLettersWithoutRows(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	s := serve(t, env)
	m, _ := env.Handle(mesh.Handle(mesh.RawRoute("ledger", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("the bank is down"))
	}))
	env.Relay(outbox.RelayConfig{})
	lost := env.Write(meshtest.Event("ledger"), meshtest.Event("ledger"))[0].Row.ID
	env.AwaitCount(outbox.StatusFailed, 2)
	if _, err := env.Pool.Exec(t.Context(), `delete from mesh.outbox where id = $1`, lost); err != nil {
		t.Fatal(err)
	}
	body := s.awaitText(base+"/overview", "ledger has 1 dead letter without a row")
	if want := "dead ls --subscription ledger"; !strings.Contains(string(body), want) {
		t.Errorf("got %s, want %s in it", body, want)
	}
	err := engine.Of(m).DeadLetters.EachDeadLetter(t.Context(), meshtype.DeadFilter{}, func(d meshtype.DeadLetter) error {
		return engine.Of(m).DeadLetters.DiscardDeadLetter(t.Context(), d.Seq)
	})
	if err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "an overview without the discarded letter", func() bool {
		return !strings.Contains(string(s.ask("GET", base+"/overview", "").body), "without a row")
	})
}
