package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestBlockNamesTheCommitOfEachOfItsParts(t *testing.T) {
	all := results{"cost": {origin: origin{Commit: "aaa"}}, "chart": {origin: origin{Commit: "aaa"}}, "latency": {origin: origin{Commit: "bbb", Changed: true}}}
	if got := all.commits([]string{"cost", "chart"}); got != "Measured at commit `aaa`." {
		t.Errorf("one commit: got %q", got)
	}
	if got := all.commits([]string{"cost", "latency"}); got != "Measured at commit `aaa` and commit `bbb` with uncommitted changes." {
		t.Errorf("two commits: got %q", got)
	}
}

func TestBlockWarnsOfATrialRun(t *testing.T) {
	all := results{"disk": {origin: origin{Commit: "aaa", Brief: true}}}
	if got := all.commits([]string{"disk"}); !strings.Contains(got, "mean nothing") {
		t.Errorf("got %q", got)
	}
}

func TestRateThatDidNotHoldIsNoResult(t *testing.T) {
	r := report{results{"highest": {Output: []byte(`[{"name": "once", "per_s": 1359, "held": false}]`)}}, map[string]error{}}
	r.highest("highest", "once")
	if r.errs["highest"] == nil {
		t.Error("got no error")
	}
}

func TestInboxCountsWithItsOwnRetention(t *testing.T) {
	got := profile{10, 2 * day, 3 * day}.gigabytes(figures{Tables: 2500, Inbox: 500})
	if want := 864_000 * (2*2000 + 3*500) / 1e9; got != want {
		t.Errorf("got %g GB, want %g", got, want)
	}
}

func TestSummaryPairsTheFiguresOfBothLibraries(t *testing.T) {
	r := report{results{"disk": {Output: []byte(`[{"name": "topic:300", "table_bytes": 5000}, {"name": "river:300", "table_bytes": 6000},
		{"name": "topic3:4000"}, {"name": "river3:4000"}]`)}}, map[string]error{}}
	for _, l := range loads {
		r.results[l.part] = &record{Output: fmt.Appendf(nil, `[{"name": %q, "cpu_us": 1000, "p50_ms": 3}, {"name": %q, "cpu_us": 2000, "p50_ms": 4}]`,
			l.event.contender("topic"), l.event.contender("river@default"))}
	}
	const row = "| 20 a second, 300 bytes | 1.0 / 2.0 | 3.0 / 4.0 | 5.0 / 6.0 |"
	if got := r.summary(); !strings.Contains(got, row) || len(r.errs) > 0 {
		t.Errorf("got %q and errors %v, want %q in it", got, r.errs, row)
	}
}

func TestPagesHaveTheMarkersOfAllBlocks(t *testing.T) {
	for _, b := range blocks {
		page, err := os.ReadFile("../../../../../" + b.page)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := fill(string(page), b.name, ""); err != nil {
			t.Errorf("%s: %v", b.page, err)
		}
	}
}

func TestFillReplacesOnlyItsBlock(t *testing.T) {
	const second = "text\n<!-- measured: b -->\nkept\n<!-- /measured -->\n"
	got, err := fill("<!-- measured: a -->\nold\n<!-- /measured -->\n"+second, "a", "new")
	if want := "<!-- measured: a -->\n\nnew\n\n<!-- /measured -->\n" + second; err != nil || got != want {
		t.Errorf("got %q, error %v; want %q", got, err, want)
	}
	for _, page := range []string{second, "<!-- measured: a -->\n" + second} {
		if _, err := fill(page, "a", "new"); err == nil {
			t.Errorf("%q lacks a marker, but got no error", page)
		}
	}
}

func TestWaitThatOutlastedItsRunIsALowerBound(t *testing.T) {
	const output = `[{"title": "Write", "events": 100000, "fair": {"p99_s": 0.5, "flood_per_s": 198}, "plain": {"p99_s": 13, "overtime": true, "flood_per_s": 200}}]`
	r := report{results{"flood": {Args: []string{"-length", "10s"}, Output: []byte(output)}}, map[string]error{}}
	if got, want := r.flood(), "| Write | 0.50 | over 13 | 0.99 |"; !strings.Contains(got, want) || len(r.errs) > 0 {
		t.Errorf("got %q and errors %v, want %q in it", got, r.errs, want)
	}
}
