//go:build full

package admin_test

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
)

func TestRequestsTakeTimesAndIDsAsPeoplePasteThem(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	expect := func(status int, want, method, path, body string) reply {
		t.Helper()
		r := s.ask(method, base+path, body)
		if r.status != status || !strings.Contains(string(r.body), want) {
			t.Fatalf("%s %s %s: %s, want %d with %s", method, path, body, r, status, want)
		}
		return r
	}
	const aggregate = "019B0000-AAAA-7BBB-8CCC-00000000000A"
	const event = `{"consumer":"mall","eventType":"a","aggregateType":"order","aggregateId":"` + aggregate + `",`
	const payload = `{ "eventId": "` + aggregate + `", "n": 1.10, "tag": "<b>" }`
	var made struct{ Record struct{ ID string } }
	if err := json.Unmarshal(expect(201, "", "POST", "/events", "\ufeff"+event+`"payload":`+payload+"}").body, &made); err != nil {
		t.Fatal(err)
	}
	id, upper := made.Record.ID, strings.ToUpper(made.Record.ID)
	var stored []byte
	if err := s.env.Pool.QueryRow(t.Context(), `select payload from mesh.outbox where id = $1`, id).Scan(&stored); err != nil || string(stored) != payload {
		t.Errorf("stored payload: got %s, %v; want %s", stored, err, payload)
	}

	expect(200, id, "GET", "/events/"+upper, "")
	expect(200, id, "GET", "/events/%22"+id+"%22", "")
	expect(200, id, "GET", "/trace/"+upper, "")
	expect(200, id, "GET", "/trace/"+aggregate, "")
	expect(200, id, "GET", "/events?aggregateId="+aggregate+"&createdFrom=2020-01-31", "")
	expect(200, `"items":[]`, "GET", "/events?createdTo="+url.QueryEscape("2020-01-31 08:00:00.5+01"), "")
	expect(422, "time zone", "GET", "/events?createdTo="+url.QueryEscape("2020-01-31 08:00:00"), "")
	expect(422, "%2B", "GET", "/events?createdTo=2020-01-31T08:00:00+01:00", "")
	expect(201, `"2199-01-31T07:00:00Z"`, "POST", "/events", event+`"payload":1,"notBefore":"2199-01-31 08:00:00+01"}`)
	expect(422, "line 2, column 3", "POST", "/events", event+"\n  }")
	expect(200, `"count":1`, "POST", "/events/skip-batch", `{"dryRun":true,"filter":{"status":"pending","createdFrom":"2020-01-31"}}`)
	expect(200, `"count":1`, "POST", "/events/skip-batch", `{"dryRun":true,"ids":["`+upper+`"]}`)
	expect(200, "skipped", "POST", "/events/"+upper+"/skip", "{}")
	expect(200, id, "GET", "/audit?target="+id, "")

	const exact = "12345678901234567890.10"
	expect(200, exact, "PUT", "/webhook-event-types/a", `{"description":"x","schema":{"multipleOf":0.1},"example":`+exact+"}")
	expect(200, exact, "GET", "/webhook-event-types", "")
}
