//go:build full

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func (c *changingMesh) number(query string) (n int) {
	c.t.Helper()
	c.check(c.Pool.QueryRow(c.t.Context(), query).Scan(&n))
	return n
}

func TestChangeANewServiceGetsThePast(t *testing.T) {
	c := newChangingMesh(t)
	c.Handle(mesh.On("mail", "order.created", func(context.Context, mesh.Delivery[numbered]) error { return nil }))
	oldest := c.AwaitStatus(c.write("mail", "order.created", ""), outbox.StatusDispatched)
	c.traffic("mail")
	tap := mesh.Tap("search", c.subscriptions("search", serviceCode{consumers: "mail", inbox: c.inbox()})[0])
	tap.Start.New = true
	c.Handle(tap)
	c.works("search")
	c.AwaitStatus(c.write("mail", "order.created", ""), outbox.StatusDispatched)
	c.jetmesh(exitOK, "has the events of mail from "+oldest.CreatedAt.UTC().Format(time.RFC3339), "subs", "refill", "search", "--consumer", "mail", "--from", "30d")
	c.eachOnce()
}

func TestChangeAFieldIsRenamed(t *testing.T) {
	c := newChangingMesh(t)
	code := serviceCode{name: "mail", consumers: "mail", payloads: mesh.Payloads{RequireFields: true, RefuseUnknown: true}}
	stop := c.deploy("old", code)
	c.traffic("mail")
	other := meshtest.Event("mail")
	other.Payload = []byte(`{"number":7}`)
	other.Headers = map[string]string{"version": "2"}
	early := c.Write(other)[0].Row.ID
	c.expectEffect(early)
	if row := c.AwaitStatus(early, outbox.StatusFailed); !strings.Contains(row.ErrorMessage, "number") {
		t.Errorf("the error does not name the field: %s", row.ErrorMessage)
	}
	code.payloads.VersionHeader = "version"
	code.payloads.Upcast = func(version string, payload []byte) ([]byte, error) {
		if version == "2" {
			payload = bytes.Replace(payload, []byte(`"number"`), []byte(`"n"`), 1)
		}
		return payload, nil
	}
	c.deploy("new", code)
	c.works("new")
	stop()
	c.expectEffect(c.Write(other)[0].Row.ID)
	_, err := outbox.Operator{DB: c.Pool, Mesh: c.admin}.Replay(t.Context(), early, outbox.Action{})
	c.check(err)
	c.eachOnce()
	if got := fmt.Sprint(c.order["mailO-1"]); got != "[7 7]" {
		t.Errorf("the handler read %s", got)
	}
}

func TestChangeANewTypeIsDeployed(t *testing.T) {
	t.Parallel()
	for name, ordered := range map[string]bool{"unordered": false, "ordered": true} {
		t.Run(name, func(t *testing.T) {
			c := newChangingMesh(t)
			code := serviceCode{name: "mail", consumers: "mail", ordered: ordered}
			c.deploy("old", code)
			c.traffic("mail")
			c.works("old")
			c.deploy("other old", code)
			code.types = []string{"order.paid"}
			c.deploy("new", code)
			c.AwaitStatus(c.write("mail", "order.paid", "1"), outbox.StatusDispatched)
			c.works("new")
			c.eachOnce()
			if n := c.number(`select sum(retry_count) from mesh.outbox`); n != 0 {
				t.Errorf("%d attempts failed", n)
			}
			if ordered {
				c.inOrder(0)
				if n := c.count(c.by, "other old"); n != 0 {
					t.Errorf("a process without the handler took over, and handled %d events", n)
				}
			}
		})
	}
}

// A killed process stays listed for minutes.
func TestChangeHandOverToAKilledProcessIsNotRepeated(t *testing.T) {
	c := newChangingMesh(t)
	killed, err := json.Marshal(roster.Process{Instance: "killed", SeenAt: time.Now(), Subscriptions: []roster.SubscriptionInfo{{Name: "mail", Types: []string{"order.paid"}}}})
	c.check(err)
	_, err = c.admin.JetStream().Publish(t.Context(), "$KV.mesh-floors.process.killed", killed)
	c.check(err)
	var log output
	c.Log = c.Log.Output(&log).Level(0)
	code := serviceCode{name: "mail", consumers: "mail", ordered: true}
	c.deploy("old", code)
	c.write("mail", "order.paid", "alone")
	meshtest.Await(t, "the lease to come back", func() bool { return strings.Count(log.String(), "is the active one") >= 2 })
	c.traffic("mail")
	for range 8 { // past the event's second try
		c.works("old")
	}
	if n := strings.Count(log.String(), "handing the ordered subscription over"); n != 1 {
		t.Errorf("%d hand-overs, want 1:\n%s", n, log.String())
	}
	code.types = []string{"order.paid"}
	c.deploy("new", code)
	c.eachOnce()
}

func TestChangeAConsumerIsGivenUp(t *testing.T) {
	c := newChangingMesh(t)
	c.deploy("mail", serviceCode{name: "mail", consumers: "mail"})
	c.traffic("mail")
	var calls atomic.Int64
	fax := mesh.Handle(mesh.RawRoute("fax", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { calls.Add(1); return nil })
	c.check(c.admin.Place(t.Context(), fax))
	kept := meshtest.Event("fax")
	kept.Type = "order.paid"
	for _, w := range c.Write(meshtest.Event("fax"), meshtest.Event("fax"), kept) {
		c.AwaitStatus(w.Row.ID, outbox.StatusDispatching)
	}
	c.Write(meshtest.Event("telex"), meshtest.Event("telex"), meshtest.Event("telex"))
	c.schedule("telex")
	c.schedule("mail")

	c.jetmesh(operate.ExitNotFound, "no event for consumer", "subs", "give-up", "fox")
	c.jetmesh(exitOK, "LAST WRITTEN order.created 2 2 2", "subs", "give-up", "fax", "--dry-run")
	c.jetmesh(exitOK, "order.created 2 0 2", "subs", "give-up", "fax", "--before", "1d", "--yes")
	c.jetmesh(exitOK, "2 events skipped, 0 of them only in Postgres", "subs", "give-up", "fax", "--type", "order.created", "--yes")
	c.jetmesh(exitOK, "3 events skipped, 3 of them only in Postgres; 1 scheduled events cancelled", "subs", "give-up", "telex", "--yes")
	c.Handle(fax)
	c.eachOnce()
	if skipped := c.Count(outbox.StatusSkipped); skipped != 5 || calls.Load() != 1 {
		t.Errorf("%d events are skipped, %d were handled", skipped, calls.Load())
	}
}
