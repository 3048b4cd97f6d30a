//go:build full

package endpoints_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/outbox"
	"jetmesh/webhook"
)

func TestAnswerOfAnOwnerIsTheStatusOfTheEvent(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const trace = "00-0af7651916cd43dd8448eb211c80319c-"
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, err := webhook.Verify(r, secret)
		if err != nil || !strings.HasPrefix(r.Header.Get("Traceparent"), trace) || r.Header.Get("Webhook-Idempotency-Key") == "" {
			t.Errorf("got headers %v, error %v; want the event's traceparent and an idempotency key", r.Header, err)
		}
		status, _ := strconv.Atoi(r.Header.Get("Webhook-Aggregate-Id"))
		w.WriteHeader(status)
	}))
	t.Cleanup(service.Close)
	write := func(status string) string {
		e := meshtest.Event("billing")
		e.AggregateID = status
		e.TraceParent = trace + "b7ad6b7169203331-01"
		return f.Write(e)[0].Row.ID
	}
	earlier := write("200")
	e := f.create(endpoints.Endpoint{Name: "billing", Owner: true, Consumers: []string{"billing"}, Settings: settings(service.URL)})
	f.run()
	f.AwaitStatus(earlier, outbox.StatusDispatched)
	for status, dead := range map[string]bool{"410": true, "422": true, "404": false, "500": false} {
		id := write(status)
		f.AwaitStatus(id, outbox.StatusFailed)
		rec, _, err := engine.Of(f.m).Ledger.Record(t.Context(), endpoints.SubscriptionOf(e.ID), id)
		if err != nil || rec.Exhausted != dead || rec.MaxRetries != 10 {
			t.Errorf("%s: got record %+v, error %v; want Exhausted %v and MaxRetries 10", status, rec, err, dead)
		}
	}
	f.AwaitStatus(write("204"), outbox.StatusDispatched) // 410 has not disabled it

	var flat struct {
		ID        string
		Consumers []string
		Settings  struct{ URL string }
	}
	data, _ := json.Marshal(e)
	if err := json.Unmarshal(data, &flat); err != nil || flat.ID != e.ID || flat.Consumers != nil || flat.Settings.URL != "" {
		t.Errorf("an owner is not stored in an envelope: %+v, %v", flat, err)
	}
}
