//go:build full

package consoletest

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// mailRefusedTwice has events for the customers acme and ann@example.com and for order 1, which fail twice, and one for
// parcel O-24, whose replay succeeds. It returns their ids in this order.
func mailRefusedTwice(t *testing.T) (s *server, c *client.Client, ids []string) {
	t.Helper()
	env := meshtest.New(t)
	env.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.AggregateType == "parcel" && d.Generation > 0 {
			return nil
		}
		return mesh.Permanent(errors.New("no mailbox"))
	}))
	env.Relay(outbox.RelayConfig{})
	for _, aggregate := range []string{"customer/acme", "customer/ann@example.com", "order/1", "parcel/O-24"} {
		e := meshtest.Event("mail")
		e.AggregateType, e.AggregateID, _ = strings.Cut(aggregate, "/")
		ids = append(ids, env.Write(e)[0].Row.ID)
	}
	env.AwaitCount(outbox.StatusFailed, 4)
	s = serve(t, env)
	c, err := client.New(client.Config{URL: s.base})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.ReplayEvents(t.Context(), client.EventReplayBatch{Ids: ids[:3]}); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the second dead letters", func() bool {
		page, _ := c.ListDeadLetters(t.Context())
		return len(page.Items) == 7
	})
	return s, c, ids
}

//test:slow
func TestSearchFindsWhatViewsPrint(t *testing.T) {
	t.Parallel()
	s, c, ids := mailRefusedTwice(t)
	b := newTab(t, s.base, desk)
	for text, id := range map[string]string{"acme": ids[0], "ann@example.com": ids[1], "1": ids[2], "parcel/O-24": ids[3], "parcel O-24": ids[3]} {
		b.open("/")
		b.openPalette()
		b.keys(text)
		b.sees("Everything related to " + text)
		if text == "1" {
			b.sees("Dead letter 1")
		}
		b.keys(kb.Enter)
		b.awaitAddress("/events/" + id)
	}
	b.openPalette()
	b.keys("doct")
	b.sees("nothing has this id")
	b.keys(kb.Enter)
	b.awaitAddress("/doctor")

	jobs, err := c.ListJobs(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	job := jobs.Items[0].Id
	for text, address := range map[string]string{job: "/jobs/" + job, "dead letter 2": "/dead-letters/2"} {
		b.open("/find?id=" + url.QueryEscape(text))
		b.awaitAddress(address)
	}
	b.open("/find?id=mailbox")
	b.sees("All payloads were searched.")
	b.press("Search errors")
	b.sees("no mailbox")
}

func TestRepeatedReplaysCountEachEventOnce(t *testing.T) {
	t.Parallel()
	s, c, ids := mailRefusedTwice(t)
	b := newTab(t, s.base, desk)
	b.open("/dead-letters")
	b.sees("ann@example.com")
	if rows := eval[int](b, `document.querySelectorAll('tbody tr').length`); rows != 4 {
		t.Errorf("the list has %d dead letters, want one for each of 4 events", rows)
	}
	for range 2 {
		if _, err := c.ReplayEvents(t.Context(), client.EventReplayBatch{Ids: ids[3:]}); err != nil {
			t.Fatal(err)
		}
		s.env.AwaitStatus(ids[3], outbox.StatusDispatched)
	}
	b.open("/jobs")
	b.sees("No replay needed: 1 event already handled")
	b.gone("refused")

	b.open("/")
	b.sees("Peak:")
	if label := b.chartLabel("Exhausted and retrying"); strings.Contains(label, "No data") {
		t.Errorf("a new mesh has a gap: %s", label)
	}
}
