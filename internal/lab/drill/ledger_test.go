//go:build unix

package drill

import (
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/lab/drill/workload"
)

// ledgerEvidence has one aggregate with the events a to e, and a subscriber that handled the given ones. a is old, b
// and c committed just before the subscription, d was open across it, and e came later. Only b is a debit.
func ledgerEvidence(way, handled string) Evidence {
	s := workload.NewSubscriber(way, 1)
	e := Evidence{Joined: []Joined{{Subscriber: s, At: epoch.Add(100 * time.Second)}}}
	note := func(second time.Duration, kind, id string) {
		e.Journal = append(e.Journal, workload.Entry{At: second * time.Second, Kind: kind, EventID: id})
	}
	note(100, workload.Subscribed, string(s))
	note(200, workload.Subscribed, string(s)) // after a restart
	for i, open := range []period{{10, 11}, {96, 97}, {97, 98}, {98, 105}, {110, 111}} {
		p := Publication{string(rune('a' + i)), workload.Credited.Type, "account", int64(i + 1), new(epoch.Add(open.to * time.Second))}
		if p.EventID == "b" {
			p.Type = workload.Debited.Type
		}
		e.Publications = append(e.Publications, p)
		note(open.from, workload.Publishing, p.EventID)
		note(open.to, workload.Committing, p.EventID)
		note(open.to, workload.Published, p.EventID)
	}
	for _, id := range handled {
		e.Ledger = append(e.Ledger, LedgerEntry{Subscriber: s, EventID: string(id)})
	}
	return e
}

func TestOracleJudgesTheLedger(t *testing.T) {
	for _, test := range []struct{ name, way, handled, want string }{
		{"everything", workload.Oldest, "abcde", ""},
		{"history is lost", workload.Oldest, "bcde", "topic-lost a"},
		{"the last event is lost", workload.Oldest, "abcd", "topic-lost e"},
		{"doubled", workload.Oldest, "abccde", "topic-once c"},
		{"swapped", workload.Oldest, "abdce", "topic-order c"},
		{"swapped across types", workload.Holding, "acbde", "topic-order b"},
		{"rolled back", workload.Oldest, "abcxde", "phantom x"},
		{"one type", workload.Credits, "acde", ""},
		{"another type", workload.Credits, "abcde", "phantom b"},
		{"from now", workload.Now, "de", ""},
		{"from now, a little early", workload.Now, "bcde", ""},
		{"from now, with history", workload.Now, "abcde", "topic-start a"},
		{"from now, with a gap", workload.Now, "bde", "topic-lost c"},
		{"from now, the open transaction is lost", workload.Now, "e", "topic-lost d"},
	} {
		var got []string
		for _, f := range Judge(ledgerEvidence(test.way, test.handled)) {
			if f.Rule != "command" { // the evidence has no commands
				got = append(got, f.Rule+" "+f.EventID)
			}
		}
		if strings.Join(got, ", ") != test.want {
			t.Errorf("%s: found %q, want %q", test.name, got, test.want)
		}
	}
}

func TestOracleExcusesOnlyASwapThatAFailoverCaused(t *testing.T) {
	for _, test := range []struct {
		name   string
		posted []time.Duration // successes of c; d succeeded at 130, and the failover lasted from 120 to 125
		wrong  bool
	}{
		{"the failover lost its effect", []time.Duration{121, 131}, false},
		{"it was first handled late", []time.Duration{131, 132}, true},
		{"its first commit failed before the failover", []time.Duration{110, 131}, true},
	} {
		e := ledgerEvidence(workload.Oldest, "abdce")
		e.Faults = []injectedFault{{Fault{Kind: Failover}, period{120, 125}}}
		for id, times := range map[string][]time.Duration{"c": test.posted, "d": {130}} {
			for _, at := range times {
				e.Journal = append(e.Journal, workload.Entry{At: at, Kind: workload.Posted, EventID: e.Joined[0].Subscriber.EntryID(id)})
			}
		}
		o := newOracle(e)
		o.checkLedger()
		if len(o.findings) > 0 != test.wrong {
			t.Errorf("%s: found %v, want a finding: %t", test.name, o.findings, test.wrong)
		}
	}
}

func TestOracleFindsALostPublication(t *testing.T) {
	e := ledgerEvidence(workload.Oldest, "abcd")
	e.Publications = e.Publications[:4]
	o := newOracle(e)
	o.checkLedger()
	if len(o.findings) != 1 || o.findings[0].Rule != "kept" {
		t.Errorf("found %v, want one of rule kept", o.findings)
	}
}

func TestOracleCountsWhatTheLedgerProves(t *testing.T) {
	e := ledgerEvidence(workload.Holding, "abcde")
	e.Ledger[2].Generation = 1
	want := []SubscriberCounts{{Joined: e.Joined[0], Due: 5, Handled: 5, History: 3, Open: 1, InOrder: 4, Replayed: 1}}
	if got := newOracle(e).checkLedger(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestJoinsFollowTheSeed(t *testing.T) {
	joins := planJoins(7, time.Minute)
	if again, other := planJoins(7, time.Minute), planJoins(8, time.Minute); !slices.Equal(joins, again) || slices.Equal(joins, other) {
		t.Errorf("seed 7 gave %v and %v, seed 8 gave %v; want only the first two equal", joins, again, other)
	}
}
