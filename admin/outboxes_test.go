//go:build full

package admin_test

import (
	"encoding/json"
	"fmt"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
)

func TestIdempotencyKeyCountsForEachOutbox(t *testing.T) {
	t.Parallel()
	one, other := twoOutboxes(t)
	const event = `{"consumer":"mail","eventType":"t","aggregateType":"order","aggregateId":"1","payload":{}}`
	for _, replayed := range []string{"", "true"} {
		for _, s := range []*server{one, other} {
			r := s.ask("POST", base+"/events", event, "Idempotency-Key: deploy-7")
			if r.status != 201 || r.header.Get("Idempotency-Replayed") != replayed || s.env.Count("pending") != 1 {
				t.Fatalf("%s, replayed %q, %d rows; want status 201, replayed %q, 1 row", r, r.header.Get("Idempotency-Replayed"), s.env.Count("pending"), replayed)
			}
		}
	}
	// A rule belongs to the mesh, so any server repeats the answer.
	const rule = `{"name":"ops","enabled":true,"source":"all","receivers":[{"kind":"subject"}]}`
	one.ask("POST", base+"/notification-rules", rule, "Idempotency-Key: rule")
	if r := other.ask("POST", base+"/notification-rules", rule, "Idempotency-Key: rule"); r.status != 201 || r.header.Get("Idempotency-Replayed") != "true" {
		t.Errorf("the rule was created again: %s", r)
	}
	var audit client.AuditPage
	if err := json.Unmarshal(one.ask("GET", base+"/audit?limit=2", "").body, &audit); err != nil || audit.Items[0].Outbox == audit.Items[1].Outbox {
		t.Errorf("the audit log does not tell the outboxes apart: %+v, %v", audit, err)
	}
}

func TestPreviewBelongsToItsOutbox(t *testing.T) {
	t.Parallel()
	one, other := twoOutboxes(t)
	const path, dryRun = base + "/events/skip-batch", `{"filter":{"status":"pending"},"dryRun":true}`
	one.env.Write(meshtest.Event("mail"))
	var p client.BatchPreview
	if err := json.Unmarshal(one.ask("POST", path, dryRun).body, &p); err != nil || p.Total != 1 {
		t.Fatalf("got %+v, %v; want Total 1", p, err)
	}
	start := fmt.Sprintf(`{"preview":%q}`, p.Preview)
	if r := other.ask("POST", path, start); r.status != 422 || !r.names("preview") {
		t.Errorf("another outbox took the preview: %s", r)
	}
	for range 20 {
		other.ask("POST", path, dryRun)
	}
	if r := one.ask("POST", path, start); r.status != 202 {
		t.Fatalf("another outbox's previews displaced it: %s", r)
	}
	one.env.AwaitCount("skipped", 1)
}
