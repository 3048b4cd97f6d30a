//go:build full

package consoletest

import (
	"testing"

	"jetmesh/admin/notify"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
)

func TestRuleFormWarnsAndKeepsAHiddenKey(t *testing.T) {
	t.Parallel()
	const key = "0123456789abcdef0123456789abcdef"
	env := meshtest.New(t)
	base := serve(t, env).base
	b := newTab(t, base, phone)
	fill := func(label, value string) {
		b.sees(label)
		eval[bool](b, `((label, value) => {
			const control = [...document.querySelectorAll('label')].find((l) => l.textContent === label).control;
			control.value = value;
			return ['input', 'change'].every((type) => control.dispatchEvent(new Event(type, { bubbles: true })));
		})(%s, %s)`, label, value)
	}
	b.open("/notifications")
	b.press("Create a rule")
	fill("Consumer", "biling")
	fill("Channel", "pagerduty")
	fill("Destination", base+"/v2/enqueue")
	fill("Integration key", "short")
	b.press("Create rule")
	b.sees("32 letters and digits")
	fill("Integration key", key)
	b.press("Create rule")
	b.sees(`has the consumer "biling"`)
	b.sees("PagerDuty gets one alert per incident")
	b.press("Edit…")
	fill("Name", "Night")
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
