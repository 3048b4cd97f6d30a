//go:build full

package consoletest

import (
	"testing"
	"time"

	"jetmesh/admin/notify"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
)

func TestRuleFormWarnsAndKeepsAHiddenKey(t *testing.T) {
	t.Parallel()
	const key = "0123456789abcdef0123456789abcdef"
	env := meshtest.New(t)
	base := serve(t, env).base
	b := newTab(t, base, phone)
	b.open("/notifications")
	b.press("Create a rule")
	b.fill("Subscriber", "biling")
	b.fill("Channel", "pagerduty")
	b.fill("Destination", base+"/v2/enqueue")
	b.fill("Integration key", "short")
	b.press("Create rule")
	b.sees("32 letters and digits")
	b.fill("Integration key", key)
	b.press("Create rule")
	b.sees(`has the subscriber "biling"`)
	b.sees("PagerDuty gets one alert per incident")
	b.press("Edit…")
	b.fill("Name", "Night")
	b.press("Save changes")
	b.sees("Saved Night")

	m, err := mesh.New(env.NC, mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	if rules, err := notify.NewRules(m).List(t.Context()); err != nil || len(rules) != 1 || rules[0].Source != notify.SourceAll || rules[0].Receivers[0].Secret != key {
		t.Errorf("stored: %+v, %v", rules, err)
	}
}

func TestRuleFormAsksWhichReceiverOfAHostStays(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	slack := func(path string) notify.Receiver {
		return notify.Receiver{Kind: notify.KindWebhook, Format: notify.FormatSlack, Target: s.base + path}
	}
	r, err := notify.NewRules(s.admin.Service.Mesh).Create(t.Context(), notify.Rule{
		Name: "chat", Source: notify.SourceAll, DedupeWindow: 90 * time.Second, Receivers: []notify.Receiver{slack("/old"), slack("/oncall")},
	}, "test")
	if err != nil {
		t.Fatal(err)
	}
	b := newTab(t, s.base, desk)
	b.open("/notifications/" + r.ID)
	b.press("Edit…")
	b.confirm("Remove receiver 1")
	b.sees("enter this URL again")
	const window = `[...document.querySelectorAll('dialog[open] select')].at(-1).selectedOptions[0].text`
	if got := eval[string](b, window); got != "1 min 30 s" {
		t.Errorf("the window is shown as %q, want 1 min 30 s", got)
	}
	b.press("Save changes")
	b.sees("give the whole URL")
	b.sees("at least 1 min 30 s apart")
}
