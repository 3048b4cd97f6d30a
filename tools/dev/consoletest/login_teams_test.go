//go:build full

package consoletest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A depot is a second outbox of a company, which its console reaches through another admin server.
type depot struct {
	*company
	failed map[string]string // the id of an exhausted event, by its subscriber
}

func newDepot(t *testing.T) depot {
	env := meshtest.New(t)
	other := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), env.NC)
	other.Relay(outbox.RelayConfig{})
	d := depot{newCompany(t, env), map[string]string{}}
	for _, consumer := range []string{"mail", "sms", "billing"} {
		env.Handle(mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
			return mesh.Permanent(errors.New("refused"))
		}))
		d.failed[consumer] = other.AwaitStatus(other.Write(meshtest.Event(consumer))[0].Row.ID, outbox.StatusFailed).ID
	}
	serve(t, other, func(cfg *admin.Config) {
		cfg.Anonymous = false
		cfg.OutboxName = "depot"
	})
	d.mount(d.serve())
	return d
}

func TestCompanyLoginLimitsATeamAndNamesEachActor(t *testing.T) {
	t.Parallel()
	d := newDepot(t)
	ann, mia := d.loggedIn("ann"), d.loggedIn("mia")
	const there = "?outbox=depot"
	meshtest.Await(t, "the depot", func() bool { return ann.api("GET", "/events"+there).status == 200 })

	// mia operates mail through one group, and views sms through another.
	list := mia.api("GET", "/events"+there).body
	for consumer, want := range map[string]bool{"mail": true, "sms": true, "billing": false} {
		if strings.Contains(list, d.failed[consumer]) != want {
			t.Errorf("the event of %s is listed: got %t, want %t in %s", consumer, !want, want, list)
		}
	}
	mia.expect("/events/"+d.failed["billing"]+there, 403, "outbox:event:view@billing")
	mia.expect("/audit", 403, "outbox:audit:view")

	var want []string
	for _, c := range []struct {
		who            visitor
		actor, path    string
		target, action string
		status         int
		outcome        string
	}{
		{mia, "mia", "/events/%s/skip" + there, d.failed["mail"], "skipEvent", 200, "ok"},
		{mia, "mia", "/events/%s/skip" + there, d.failed["sms"], "skipEvent", 403, "refused"},
		{mia, "mia", "/events/%s/replay" + there, d.failed["billing"], "replayEvent", 403, "refused"},
		{mia, "mia", "/subscriptions/%s/resume", "billing", "resumeSubscription", 403, "refused"},
		{ann, "ann", "/events/%s/skip" + there, d.failed["billing"], "skipEvent", 200, "ok"},
	} {
		path := fmt.Sprintf(c.path, c.target)
		if r := c.who.api("POST", path); r.status != c.status {
			t.Errorf("%s by %s: got %d %s, want %d", path, c.actor, r.status, r.body, c.status)
		}
		want = append(want, fmt.Sprintf("%s@example.com %s %s %s", c.actor, c.action, c.target, c.outcome))
	}
	mia.api("DELETE", "/session")
	want = append(want, "ann@example.com createSession  ok", "mia@example.com createSession  ok", "mia@example.com deleteSession  ok")

	var page client.AuditPage
	if err := json.Unmarshal([]byte(ann.api("GET", "/audit").body), &page); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, e := range page.Items {
		if e.Action != "getEvent" && e.Action != "listAudit" {
			got = append(got, fmt.Sprintf("%s %s %s %s", e.Actor, e.Action, e.Target, e.Outcome))
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("the audit log has\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
