//go:build full

package consoletest

import (
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
)

//test:slow
func TestExportAndCommandCarryTheFilters(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	rejecting(env)
	wanted := withPayload("", `{"amount":10.50}`)
	wanted.AggregateID = "=it's"
	id := env.Write(wanted, receipt(2, 0))[0].Row.ID
	env.AwaitCount("failed", 2)
	s := serve(t, env)
	b := newTab(t, s.base, desk)
	file := func(button string) string {
		t.Helper()
		b.sees(button)
		return eval[string](b, `fetch([...document.querySelectorAll('dialog a[download]')].find((a) => a.innerText === %s).href).then((r) => r.text())`, button)
	}

	for _, page := range [][2]string{
		{"/audit?actor=ann&from=2020-01-01T00:00:00Z", "audit ls --actor ann --since 2020-01-01T00:00:00Z"},
		{"/dead-letters?subscription=mail", "dead ls --subscription mail"},
		{"/dead-letters?consumer=mail", "dead ls --consumer mail"},
		{"/sagas?outcome=dead", "sagas ls --outcome dead"},
		{"/failures?handler=stats", "dead ls --subscription stats"},
		{"/scheduled?idempotencyKey=k", "scheduled ls --key k"},
		{"/commands?commandType=refund", "commands ls --type refund"},
		{"/events?consumer=mail&consumer=sms&aggregateId=%3Dit's&errorText=no+file&exhausted=true",
			`events ls --subscriber mail,sms --aggregate-id '=it'\''s' --error-text 'no file' --exhausted=true`},
	} {
		b.open(page[0])
		if got, want := b.copied("Copy as command"), "jetmesh "+page[1]+" --admin-url "+s.base; got != want {
			t.Errorf("copied %s, want %s", got, want)
		}
	}
	b.press("Export…")
	if text := file("CSV"); strings.Count(text, "\n") != 2 || !strings.Contains(text, id) || !strings.Contains(text, ",'=it's,") {
		t.Errorf("exported %s", text)
	}
	b.press("Include payloads")
	b.sees("--payloads")
	if text := file("JSON Lines"); !strings.Contains(text, `"payload":{"amount":10.50}`) {
		t.Errorf("exported %s", text)
	}

	b.open("/failures?handler=stats&show=retrying")
	b.press("Copy as command")
	b.sees("selects more than this page shows")

	b.open("/failures?errorText=no+file&show=exhausted")
	b.press("Export…")
	b.press("Events")
	b.sees("events ls")
	if text := file("CSV"); strings.Count(text, "\n") != 3 {
		t.Errorf("exported %s", text)
	}
	b.press("Groups")
	b.sees("events summary --errors --error-text 'no file'")
	if text := file("JSON Lines"); !strings.Contains(text, `"total":2`) {
		t.Errorf("exported %s", text)
	}
}
