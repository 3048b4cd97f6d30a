//go:build full

package consoletest

import (
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

func TestOperatorFindsPausesAndRemovesARecurringEvent(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	if _, err := env.Pool.Exec(t.Context(), `select mesh.recur('nightly-report', 'mail', 'report.due', 'report', 'sales', '{}', cron => '0 25 * * *')`); err != nil {
		t.Fatal(err)
	}
	b := newTab(t, serve(t, env).base, desk)
	b.open("/")
	b.sees("Recurring event nightly-report is wrong")
	b.open("/scheduled")
	b.press("Recurring")
	b.press("nightly-report")
	b.sees("give minute, hour, day")
	b.press("Pause…")
	b.confirm("Pause")
	b.sees("Resume…")
	b.press("Remove…")
	b.await("the dialog to take the focus", func() bool { return eval[bool](b, `document.activeElement.id === 'act-why'`) })
	b.keys("a typo")
	b.confirm("Remove")
	b.sees("No recurring events")
}
