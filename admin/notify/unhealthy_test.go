package notify_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/admin/internal/verdict"
	"jetmesh/admin/notify"
	"jetmesh/internal/lab/testkit/meshtest"
)

func TestCauseOfTheOverviewAlertsUntilItIsKnownToHaveEnded(t *testing.T) {
	t.Parallel()
	env, hook, c := meshtest.New(t), newReceiver(t, nil), new(clock)
	var current verdict.Verdict
	cfg := notify.Config{Mesh: meshOn(t, env.NC), HTTP: httpClient(t), Logger: env.Log}
	bystander, _ := start(t, cfg, c.drive)
	cfg.DB = env.Pool
	n, _ := start(t, cfg, c.drive, func(n *notify.Notifier) {
		n.AlertOn(func(context.Context) verdict.Verdict { return current })
		n.Hide(func(_, text string) string { return strings.ReplaceAll(text, "4111", "[hidden]") })
	})
	create(t, n, notify.Rule{Source: notify.SourceOutboxUnhealthy, Receivers: []notify.Receiver{formatted(hook, notify.FormatAlert)}})
	expectAfterAWhile := func(surveyor *notify.Notifier, why string, want ...string) {
		t.Helper()
		for range 3 {
			c.skip(4 * time.Minute)
			again(t, surveyor.Survey)
		}
		calm(t, cfg.Mesh, n, bystander)
		var got []string
		for _, a := range slices.CompactFunc(hook.alerts(), func(a, b notify.Alert) bool { return a.ID == b.ID }) {
			got = append(got, a.State)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%s: the alerts are %q, want %q", why, got, want)
		}
	}

	// The relay's source finds nothing here, so the cause is not left to it.
	current.Causes = []verdict.Cause{{Condition: "something_new", Text: "Card 4111 is odd.", Remedy: "Block 4111.", Unless: []string{notify.SourceRelayStalled}, Doubtful: true}}
	expectAfterAWhile(n, "the cause is doubtful")
	current.Causes[0].Doubtful = false
	awaitAlert(t, n, c, hook, "(something new) needs attention")
	contains(t, hook.alerts()[0].Text(), "Card [hidden] is odd.", "Block [hidden].")

	expectAfterAWhile(bystander, "the admin server is silent", notify.AlertBegan)
	current = verdict.Verdict{Partial: true}
	expectAfterAWhile(n, "facts are missing", notify.AlertBegan)
	current.Partial = false
	awaitAlert(t, n, c, hook, "Resolved: ")
}

func TestCauseThatDoesNotEndByItselfAlertsWithoutTheUsualWait(t *testing.T) {
	t.Parallel()
	env, hook, c := meshtest.New(t), newReceiver(t, nil), new(clock)
	current := verdict.Verdict{Causes: []verdict.Cause{{Condition: "passing", Text: "It may pass."}, {Condition: "lasting", Text: "It stays.", Lasting: true}}}
	cfg := notify.Config{Mesh: meshOn(t, env.NC), DB: env.Pool, HTTP: httpClient(t), Logger: env.Log}
	n, _ := start(t, cfg, c.drive, func(n *notify.Notifier) {
		n.AlertOn(func(context.Context) verdict.Verdict { return current })
	})
	create(t, n, notify.Rule{Source: notify.SourceOutboxUnhealthy, Receivers: []notify.Receiver{formatted(hook, notify.FormatAlert)}})
	for range 3 {
		c.skip(time.Minute)
		again(t, n.Survey)
	}
	calm(t, cfg.Mesh, n)
	alerts := slices.CompactFunc(hook.alerts(), func(a, b notify.Alert) bool { return a.ID == b.ID })
	if len(alerts) != 1 || !strings.Contains(alerts[0].Text(), "It stays.") {
		t.Errorf("got the alerts %+v, want only that of the lasting cause", alerts)
	}
}

// No cause has the condition topic_old_relay, but a stored incident may.
func TestStoredIncidentOfAnUnknownConditionIsResolved(t *testing.T) {
	t.Parallel()
	env, hook, c := meshtest.New(t), newReceiver(t, nil), new(clock)
	cfg := notify.Config{Mesh: meshOn(t, env.NC), DB: env.Pool, HTTP: httpClient(t), Logger: env.Log}
	finding := func(causes ...verdict.Cause) func(*notify.Notifier) {
		return func(n *notify.Notifier) {
			n.AlertOn(func(context.Context) verdict.Verdict { return verdict.Verdict{Causes: causes} })
		}
	}
	first, stop := start(t, cfg, c.drive, finding(verdict.Cause{Condition: "topic_old_relay", Text: "Published events wait."}))
	create(t, first, notify.Rule{Source: notify.SourceOutboxUnhealthy, Receivers: []notify.Receiver{formatted(hook, notify.FormatAlert)}})
	awaitAlert(t, first, c, hook, "(topic old relay) needs attention")
	stop()
	next, _ := start(t, cfg, c.drive, finding())
	awaitAlert(t, next, c, hook, "Resolved: ")
}
