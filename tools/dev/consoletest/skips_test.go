//go:build full

package consoletest

import (
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

//test:slow
func TestOneOfThreeSkipsIsTakenBack(t *testing.T) {
	t.Parallel()
	shop, billing := twoOutboxes(t)
	api, err := client.New(client.Config{URL: billing.base})
	if err != nil {
		t.Fatal(err)
	}
	jobs := map[string]string{}
	for i, reason := range []string{"test orders", "wrong filter", "duplicates"} {
		var ids []string
		for _, w := range billing.env.Write(receipt(2*i+1, 1), receipt(2*i+2, 1)) {
			ids = append(ids, w.Row.ID)
		}
		job, err := api.SkipEvents(t.Context(), client.EventBatch{Ids: ids, Reason: reason})
		if err == nil {
			_, err = api.Wait(t.Context(), job.Id, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		jobs[reason] = job.Id
	}
	var mail mailServer
	mail.back.Store(true)
	shop.env.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), mail.send))

	b := newTab(t, shop.base, desk)
	b.openWithSwitch("/failures?outbox=billing")
	b.sees("6 were skipped")
	b.sees("wrong filter")
	if strings.Contains(b.text(), "Replay all") {
		t.Error("one button replays three skips")
	}
	b.pressIn("wrong filter", "Replay this skip…")
	b.confirm("Replay 2")
	billing.env.AwaitCount(outbox.StatusDispatched, 2)

	b.open("/jobs/" + jobs["wrong filter"])
	b.sees("O-70003 mail handled")
	b.sees("O-70004 mail handled")
	b.open("/jobs/" + jobs["duplicates"])
	b.sees("O-70005 mail skipped")
	b.press("Replay this skip…")
	b.sees("Counted in the outbox billing")
	b.confirm("Replay 2")
	b.sees("O-70006 mail handled")
	billing.env.AwaitCount(outbox.StatusDispatched, 4)
	if n := billing.env.Count(outbox.StatusSkipped); n != 2 {
		t.Errorf("%d events are skipped, want the two test orders", n)
	}
}
