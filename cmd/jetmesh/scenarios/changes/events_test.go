//go:build full

package changes

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestChangeANewServiceGetsThePast(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	c.Handle(mesh.Handle(mesh.Route[clitest.Numbered]{Consumer: "mail", Type: "order.created"}, func(context.Context, mesh.Delivery[clitest.Numbered]) error { return nil }))
	oldest := c.AwaitStatus(c.WriteOne("mail", "order.created", ""), outbox.StatusDispatched)
	c.Traffic("mail")
	tap := mesh.Tap("search", c.Subscriptions("search", clitest.ServiceCode{Consumers: "mail", Inbox: c.Inbox()})[0])
	tap.Start.New = true
	c.Handle(tap)
	c.Works("search")
	c.AwaitStatus(c.WriteOne("mail", "order.created", ""), outbox.StatusDispatched)
	c.Jetmesh(exitOK, "has the events of mail from "+oldest.CreatedAt.UTC().Format(time.RFC3339), "subs", "resend", "search", "--subscriber", "mail", "--from", "30d")
	c.EachOnce()
}

func TestChangeAFieldIsRenamed(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	code := clitest.ServiceCode{Name: "mail", Consumers: "mail", Payloads: mesh.Payloads{RefuseUnknown: true}}
	stop := c.Deploy("old", code)
	c.Traffic("mail")
	other := meshtest.Event("mail")
	other.Payload = []byte(`{"number":7}`)
	other.Headers = map[string]string{"version": "2"}
	early := c.Write(other)[0].Row.ID
	c.ExpectEffect(early)
	if row := c.AwaitStatus(early, outbox.StatusFailed); !strings.Contains(row.ErrorMessage, "number") {
		t.Errorf("the error does not name the field: %s", row.ErrorMessage)
	}
	code.Payloads.VersionHeader = "version"
	code.Payloads.Upcast = func(version string, payload []byte) ([]byte, error) {
		if version == "2" {
			payload = bytes.Replace(payload, []byte(`"number"`), []byte(`"n"`), 1)
		}
		return payload, nil
	}
	c.Deploy("new", code)
	c.Works("new")
	stop()
	c.ExpectEffect(c.Write(other)[0].Row.ID)
	_, err := operator.Operator{DB: c.Pool, Mesh: c.Admin}.Replay(t.Context(), early, operator.Action{})
	c.Check(err)
	c.EachOnce()
	if got := fmt.Sprint(c.Order["mailO-1"]); got != "[7 7]" {
		t.Errorf("the handler read %s", got)
	}
}

func TestChangeANewTypeIsDeployed(t *testing.T) {
	t.Parallel()
	for name, ordered := range map[string]bool{"unordered": false, "ordered": true} {
		t.Run(name, func(t *testing.T) {
			c := clitest.NewChangingMesh(t)
			code := clitest.ServiceCode{Name: "mail", Consumers: "mail", Ordered: ordered}
			c.Deploy("old", code)
			c.Traffic("mail")
			c.Works("old")
			c.Deploy("other old", code)
			code.Types = []string{"order.paid"}
			c.Deploy("new", code)
			c.AwaitStatus(c.WriteOne("mail", "order.paid", "1"), outbox.StatusDispatched)
			c.Works("new")
			c.EachOnce()
			if n := c.Number(`select sum(retry_count) from mesh.outbox`); n != 0 {
				t.Errorf("%d attempts failed", n)
			}
			if ordered {
				c.InOrder(0)
			}
		})
	}
}

func TestChangeAConsumerIsGivenUp(t *testing.T) {
	c := clitest.NewChangingMesh(t)
	c.Deploy("mail", clitest.ServiceCode{Name: "mail", Consumers: "mail"})
	c.Traffic("mail")
	var calls atomic.Int64
	fax := mesh.Handle(mesh.RawRoute("fax", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { calls.Add(1); return nil })
	c.Check(engine.Of(c.Admin).Place(t.Context(), meshtest.Unordered(fax)))
	kept := meshtest.Event("fax")
	kept.Type = "order.paid"
	for _, w := range c.Write(meshtest.Event("fax"), meshtest.Event("fax"), kept) {
		c.AwaitStatus(w.Row.ID, outbox.StatusDispatching)
	}
	c.Write(meshtest.Event("telex"), meshtest.Event("telex"), meshtest.Event("telex"))
	c.Schedule("telex")
	c.Schedule("mail")

	c.Jetmesh(operate.ExitNotFound, "no event for subscriber", "subs", "give-up", "fox")
	c.Jetmesh(exitOK, "LAST WRITTEN order.created 2 2 2", "subs", "give-up", "fax", "--dry-run")
	c.Jetmesh(exitOK, "order.created 2 0 2", "subs", "give-up", "fax", "--before", "1d", "--yes")
	c.Jetmesh(exitOK, "2 events skipped, 0 of them only in Postgres", "subs", "give-up", "fax", "--type", "order.created", "--yes")
	c.Jetmesh(exitOK, "3 events skipped, 3 of them only in Postgres; 1 scheduled event cancelled", "subs", "give-up", "telex", "--yes")
	c.Handle(fax)
	meshtest.Await(t, "the kept event", func() bool { return calls.Load() > 0 })
	c.EachOnce()
	if skipped := c.Count(outbox.StatusSkipped); skipped != 5 || calls.Load() != 1 {
		t.Errorf("%d events are skipped, %d were handled", skipped, calls.Load())
	}
}
