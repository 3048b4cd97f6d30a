package remote

import (
	"fmt"
	"strings"
	"testing"

	"jetmesh/admin/client"
)

func TestOverviewOf1000SubscriptionsIsBounded(t *testing.T) {
	o := client.Overview{Verdict: "1000 problems need attention.", CauseTotals: []client.CauseTotal{{Kind: "subscription", NeedsPerson: 1000}, {Kind: "webhook", Ongoing: 1}}}
	for i := range 100 { // the API's limit
		o.Causes = append(o.Causes, client.Cause{Kind: "subscription", NeedsPerson: true, Text: fmt.Sprintf("No process is running s%d.", i), Command: fmt.Sprint("subs show s", i)})
		o.Outboxes = append(o.Outboxes, client.Outbox{Name: fmt.Sprint("db", i), ConsoleUrl: "https://mesh.example.com"})
	}
	text := overviewText(&o, false, false)
	if lines := strings.Count(text, "\n"); lines > 50 {
		t.Errorf("want at most 50 lines, got %d lines:\n%s", lines, text)
	}
	for _, want := range []string{"! 990 more subscription problems, 990 needing attention.", "1 more webhook problem,", "jetmesh webhooks ls", "97 more outboxes"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing:\n%s", want, text)
		}
	}
	if all := overviewText(&o, true, false); !strings.Contains(all, "subs show s99") || !strings.Contains(all, "900 more subscription problems") {
		t.Errorf("with --all:\n%s", all)
	}
}

func TestOnlyATerminalGetsTheProblemsAndStates(t *testing.T) {
	o := client.Overview{
		Causes:   []client.Cause{{Kind: "subscription", Text: "No process is running mail."}},
		Problems: []client.Cause{{Kind: "subscription", Text: "Service shop is not running."}},
		States:   &client.EventCounts{Waiting: 100_000, WithoutCopy: 7, AtLeast: []string{"waiting"}},
	}
	shown := overviewText(&o, false, true)
	if !strings.Contains(shown, "Service shop") || strings.Contains(shown, "No process") || !strings.Contains(shown, "Events: 100,000+ waiting, 0 running") || !strings.Contains(shown, "7 published events also wait") {
		t.Errorf("a terminal gets:\n%s", shown)
	}
	if piped := overviewText(&o, false, false); !strings.Contains(piped, "No process") || strings.Contains(piped, "Service shop") || strings.Contains(piped, "waiting") {
		t.Errorf("a pipe gets:\n%s", piped)
	}
}

func TestRetriesBeyondTheLimitAreShownWithoutIt(t *testing.T) {
	if within, beyond := attemptsCell("failed", 10, 10).Piped, attemptsCell("failed", 11, 10).Piped; within != "10/10" || beyond != "11" {
		t.Errorf("want 10/10 and 11, got %q and %q", within, beyond)
	}
}

func TestAdviceNamesCommandsThatShowTheRecord(t *testing.T) {
	o := client.Overview{Causes: []client.Cause{{Kind: "saga", FlowId: "1"}}, CauseTotals: []client.CauseTotal{{Kind: "saga", Ongoing: 1}}}
	if text := omittedCauses(&o, nil); !strings.Contains(text, "jetmesh doctor") {
		t.Errorf("want a command that lists flows, got %q", text)
	}
	if text := scheduledResource.advice("1"); !strings.Contains(text, "jetmesh scheduled ls") {
		t.Errorf("want a command that exists, got %q", text)
	}
}
