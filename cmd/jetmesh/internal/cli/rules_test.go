package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"jetmesh/admin/client"
)

// Rules are made, changed in what is given alone, tested and removed from the command line.
func TestRules(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.expect(exitUsage, "", "--name and --to", "rules create")
	o.expect(exitUsage, "", "--to must be", "rules create --name n --source saga.dead --to pigeon:s3cr3t")
	o.expect(exitUsage, "", "source must be one of", "rules create --name n --source saga.alive")
	o.expect(exitOK, "was created", `has the subscriber "billing"`, "rules create --name night --source outbox.dispatch-failed --subscriber billing --to subject:night --to chat:https://chat.example.com/s3cr3t")
	rules := answers[client.NotificationRuleList](o, exitOK, "rules ls")[0].Items
	if len(rules) != 1 || !rules[0].Enabled || rules[0].Consumer != "billing" || len(rules[0].Receivers) != 2 {
		t.Fatalf("want one enabled rule for billing with 2 receivers, got %+v", rules)
	}
	id := rules[0].Id
	if out := o.expect(exitOK, "chat:https://chat.example.com/…", "", "rules show "+id); strings.Contains(out, "s3cr3t") {
		t.Errorf("the secret is shown: %s", out)
	}
	o.expect(exitOK, "was updated", "", "rules update "+id+" --disabled --dedupe-window 2h")
	changed := answers[ruleDocument](o, exitOK, "rules show "+id)[0]
	if changed.Enabled || changed.DedupeWindowSeconds != 7200 || changed.Name != "night" || changed.Consumer != "billing" {
		t.Errorf("want the disabled rule night for billing with a window of 2h, got %+v", changed)
	}
	if stored, err := o.admin.Service.Notifier.Rules.Get(t.Context(), id); err != nil || stored.Receivers[1].Target != "https://chat.example.com/s3cr3t" {
		t.Errorf("the secret did not survive: %+v, %v", stored, err)
	}
	o.expect(6, "sends no webhooks", "", "rules test night") // the one of two that is a subject is sent to
	o.expect(exitOK, "was removed", "", "rules rm "+id)
	o.expect(3, "", "", "rules show "+id)
	o.expect(3, "", "no such rule", "rules test night")

	const key = "0123456789abcdef0123456789abcdef"
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte("s3cr3t of the test\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	o.expect(exitOK, "was created", "has no receiver", "rules create --name day --disabled")
	o.expect(exitUsage, "", "needs a receiver", "rules update day --secret-file "+file)
	o.expect(exitUsage, "", "integration key", "rules update day --to pagerduty:short")
	o.expect(exitOK, "was updated", "no --smtp-address", "rules update day --to email:ops@example.com --to pagerduty:"+key+" --to alert:https://example.com/a --secret-file "+file)
	o.expect(exitOK, "was updated", "matches nothing", "rules update day --source saga.dead --subscriber billing")
	if out := o.expect(exitOK, "(signed)", "", "rules show day") + o.expect(exitOK, "", "", "rules ls -o json"); strings.Contains(out, "s3cr3t") || strings.Contains(out, key) {
		t.Errorf("a secret is shown: %s", out)
	}
	if stored, err := o.admin.Service.Notifier.Rules.List(t.Context()); err != nil || stored[0].Receivers[1].Secret != key || stored[0].Receivers[2].Secret != "s3cr3t of the test" {
		t.Errorf("the secrets did not survive an update: %+v, %v", stored, err)
	}
	o.expect(exitOK, "was created", "Another rule has this name", "rules create --name day --to subject")
	o.expect(exitUsage, "", "several rules have this name", "rules rm day")
}
