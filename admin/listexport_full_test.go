//go:build full

package admin_test

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// rowsOf reads an export's CSV by the names of its columns.
func rowsOf(t *testing.T, r reply) (rows []map[string]string) {
	t.Helper()
	lines, err := csv.NewReader(bytes.NewReader(r.body)).ReadAll()
	if r.status != 200 || err != nil {
		t.Fatalf("%s: got %v; want status 200", r, err)
	}
	for _, line := range lines[1:] {
		row := map[string]string{}
		for i, name := range lines[0] {
			row[name] = line[i]
		}
		rows = append(rows, row)
	}
	return rows
}

func TestExports(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env, func(c *admin.Config) { c.HiddenFields = []string{"card"} })
	get := func(path, token string) reply {
		return s.raw("GET", base+path, "", []string{"Authorization: Bearer " + token})
	}
	formulas := []string{"=1+1", "+1", "-1", "@SUM(A1)", " =1"}
	var events []mesh.Event
	for i := range 450 {
		events = append(events, mesh.Event{Consumer: "payouts", Type: "send", AggregateType: "payout", AggregateID: formulas[i%len(formulas)],
			Payload: []byte("{\"id\":1541815603606036481,\n\"amount\":10.50,\"card\":4111}")})
	}
	id := env.Write(append(events, meshtest.Event(command.BridgeConsumer))...)[0].Row.ID

	rows := rowsOf(t, get("/events/export?format=csv&consumer=payouts", s.token))
	ids := map[string]bool{}
	for _, row := range rows {
		ids[row["id"]] = true
		if !slices.Contains(formulas, row["aggregateId"][1:]) || row["aggregateId"][0] != '\'' || row["retryCount"] != "0" || row["settledAt"] != "" {
			t.Fatalf("got %q; want an aggregateId escaped with ', retryCount 0 and no settledAt", row)
		}
	}
	if len(rows) != 450 || len(ids) != 450 {
		t.Errorf("%d rows of %d events; want 450 of each", len(rows), len(ids))
	}

	const shown = "{\"id\":1541815603606036481,\n\"amount\":10.50,\"card\":\"…\"}"
	if rows := rowsOf(t, get("/events/export?format=csv&payloads=true&aggregateId=-1", s.token)); len(rows) != 90 || rows[89]["payload"] != shown {
		t.Errorf("%d rows: got %q; want 90 rows with the payload %q", len(rows), rows[0], shown)
	}
	lines := bytes.Split(bytes.TrimSpace(get("/events/export?format=jsonl&payloads=true&aggregateId=-1", s.token).body), []byte("\n"))
	var line struct {
		AggregateID   string
		Payload       json.RawMessage
		PayloadBase64 []byte
	}
	if err := json.Unmarshal(lines[0], &line); err != nil || len(lines) != 90 || line.AggregateID != "-1" ||
		string(line.Payload) != strings.ReplaceAll(shown, "\n", "") || string(line.PayloadBase64) != shown {
		t.Errorf("%d lines: %s: got %v; want 90 lines for aggregate -1, with the masked payload as JSON and in base64", len(lines), lines[0], err)
	}
	viewer := s.newToken("viewer", "outbox:event:view")
	if rows := rowsOf(t, get("/events/export?format=csv&payloads=true&consumer="+command.BridgeConsumer, viewer)); len(rows) != 1 || rows[0]["payload"] != "" || rows[0]["withheld"] == "" {
		t.Errorf("a command without the permission: got %q; want one row with the payload withheld", rows)
	}

	s.ask("POST", base+"/events/"+id+"/fail", `{"reason":"=cmd()","errorMessage":"@evil"}`)
	if rows := rowsOf(t, get("/failure-groups/export?format=csv&errorText=evil", viewer)); len(rows) != 1 || rows[0]["total"] != "1" || rows[0]["sampleError"] != "'@evil" {
		t.Errorf("groups: got %q; want one group with total 1 and sampleError '@evil", rows)
	}
	if rows := rowsOf(t, get("/audit/export?format=csv&from=2001-01-01T00:00:00Z", s.token)); len(rows) != 1 || rows[0]["reason"] != "'=cmd()" {
		t.Errorf("audit: got %q; want one entry with the reason '=cmd()", rows)
	}
	if rows := rowsOf(t, get("/audit/export?format=csv&to=2001-01-01T00:00:00Z", s.token)); len(rows) != 0 {
		t.Errorf("audit before 2001: got %q; want no rows", rows)
	}
	for range 5 { // more than may run at once: refused and empty ones free their place too
		if r := get("/events/export?format=csv&createdFrom=2020-01-02T00:00:00Z&createdTo=2020-01-01T00:00:00Z", s.token); !r.names("createdFrom") {
			t.Fatalf("got %v; want an error for the field createdFrom", r)
		}
		if r := s.raw("HEAD", base+"/dead-letters/export?format=jsonl", "", []string{"Authorization: Bearer " + s.token}); r.status != 200 {
			t.Fatalf("got %v; want status 200", r)
		}
	}
}

// The export is far larger than the sockets' buffers, so its end has not been read from Postgres when the token is revoked.
func TestAnExportIsStreamedAndEndsWithItsToken(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	if _, err := env.Pool.Exec(t.Context(), `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
		select gen_random_uuid(), 'c', 't', 'a', '1', repeat('x', 200000)::bytea, 'text/plain', 't' from generate_series(1, 300)`); err != nil {
		t.Fatal(err)
	}
	token, text, err := s.admin.Service.Tokens.Create(t.Context(), "leaving", []string{"*"}, 0)
	if err != nil {
		t.Fatal(err)
	}
	s.awaitToken(token.ID)
	c, err := client.New(client.Config{URL: s.base, Token: text})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	file, err := c.ExportEvents(t.Context(), client.ExportEventsParams{Format: client.ExportJSONL, Payloads: new(true)})
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := s.admin.Service.Tokens.Revoke(t.Context(), token.ID); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the revocation", func() bool {
		return s.raw("GET", base+"/me", "", []string{"Authorization: Bearer " + text}).status == http.StatusUnauthorized
	})
	if n, err := io.Copy(io.Discard, file); err == nil {
		t.Errorf("the export looks complete after %d bytes", n)
	}
}
