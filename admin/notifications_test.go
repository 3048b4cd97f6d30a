//go:build full

package admin_test

import (
	"encoding/json"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
)

// Rules are made, read, changed at the version that was seen, tested and removed; what changes them is in the audit log, and nobody
// sees a webhook's secret.
func TestNotificationRules(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	const rules = base + "/notification-rules"
	body := `{"name":"on call","enabled":true,"source":"outbox.dispatch-failed","consumer":"billing","receivers":[{"kind":"subject"},{"kind":"webhook","target":"https://chat.example.com/s3cr3t","format":"text"}]}`
	for bad, field := range map[string]string{
		strings.Replace(body, "outbox.dispatch-failed", "saga.alive", 1):                      "source",
		strings.Replace(body, "https:", "ftp:", 1):                                            "receivers.1.target",
		strings.Replace(body, `"enabled":true`, `"enabled":true,"dedupeWindowSeconds":5`, 1):  "dedupeWindowSeconds",
		strings.Replace(body, `"kind":"subject"`, `"kind":"subject","format":"json"`, 1):      "receivers.0.format",
		strings.Replace(body, `"consumer":"billing"`, `"consumer":"billing","surprise":1`, 1): "surprise",
	} {
		if r := s.ask("POST", rules, bad); r.status != 422 || !r.names(field) || strings.Contains(string(r.body), "s3cr3t") {
			t.Errorf("%s: got %s; want status 422, an error for the field %s, a body without \"s3cr3t\"", field, r, field)
		}
	}
	viewer := "Authorization: Bearer " + s.newToken("viewer", "outbox:notification-rule:view")
	if r := s.ask("POST", rules, body, viewer); !r.is(403, "permission_denied") {
		t.Errorf("without the permission: got %s; want 403 permission_denied", r)
	}
	made := s.ask("POST", rules, body, "Idempotency-Key: rule-1")
	again := s.ask("POST", rules, body, "Idempotency-Key: rule-1")
	var rule client.NotificationRule
	if err := json.Unmarshal(made.body, &rule); err != nil || made.status != 201 || rule.DedupeWindowSeconds != 3600 || rule.UpdatedBy != "root" || string(again.body) != string(made.body) {
		t.Fatalf("%s, again %s (%v); want 201 twice with the same body, DedupeWindowSeconds 3600 and UpdatedBy root", made, again, err)
	}
	path := rules + "/" + rule.Id
	got := s.ask("GET", path, "", viewer)
	list := s.ask("GET", rules, "", viewer)
	if got.header.Get("ETag") != made.header.Get("ETag") || !strings.Contains(string(list.body), rule.Id) || strings.Contains(string(made.body)+string(got.body)+string(list.body), "s3cr3t") {
		t.Errorf("got %s %s %s; want the same ETag, the rule in the list, and no secret", made, got, list)
	}
	match := "If-Match: " + got.header.Get("ETag")
	shown := strings.Replace(strings.Replace(body, "https://chat.example.com/s3cr3t", "https://chat.example.com/…", 1), "on call", "by night", 1)
	if r := s.ask("PUT", path, shown, match); r.status != 200 || !strings.Contains(string(r.body), "by night") {
		t.Errorf("changed: got %s; want status 200, a body with \"by night\"", r)
	}
	for _, r := range []reply{s.ask("PUT", path, shown, match), s.ask("DELETE", path, "", match)} {
		if !r.is(412, "precondition_failed") {
			t.Errorf("at an old version: got %s; want 412 precondition_failed", r)
		}
	}
	stored, err := s.admin.Service.Notifier.Rules.Get(t.Context(), rule.Id)
	if err != nil || stored.Receivers[1].Target != "https://chat.example.com/s3cr3t" {
		t.Errorf("the secret did not survive: %+v, %v", stored, err)
	}
	var tested client.NotificationTest
	if r := s.ask("POST", path+"/test", ""); r.status != 200 || json.Unmarshal(r.body, &tested) != nil || len(tested.Items) != 2 || !tested.Items[0].Sent || tested.Items[1].Sent || tested.Items[1].Error == "" {
		t.Errorf("test: got %s; want status 200, the first receiver sent, and an error for the second", r)
	}
	if r := s.ask("DELETE", path, ""); r.status != 200 {
		t.Errorf("removed: got %s; want status 200", r)
	}
	if r := s.ask("GET", path, ""); !r.is(404, "not_found") {
		t.Errorf("after its end: got %s; want 404 not_found", r)
	}
	seen := map[string]bool{}
	for _, e := range s.audit("").Items {
		seen[e.Action+" "+string(e.Outcome)] = true
	}
	for _, want := range []string{"createNotificationRule ok", "createNotificationRule refused", "updateNotificationRule ok", "updateNotificationRule refused", "deleteNotificationRule ok", "testNotificationRule ok"} {
		if !seen[want] {
			t.Errorf("the audit log lacks %s: %v", want, seen)
		}
	}
}
