//go:build unix

package drill

import (
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/lab/drill/workload"
)

// A Report is the result of a drill.
type Report struct {
	Seed     uint64
	Events   int // committed events
	Repeats  int // successful handler runs beyond the first for each event
	Commands int // committed compensation commands
	// CommandRepeats counts successful executions beyond the first for each command.
	CommandRepeats int
	Features       FeatureCounts
	Jobs           JobCounts
	Webhooks       WebhookCounts
	Published      int // committed published events; they are not among Events
	Subscribers    []SubscriberCounts
	Flows          FlowCounts
	Traces         TraceCounts
	Rewinds        []RewindCounts
	Stalls         []string // work that made no progress for a minute, with the check of doctor that named it
	Faults         map[Kind]int
	Exits          []string  // processes that exited unexpectedly and were restarted
	Findings       []Finding // violations of the rules
	Details        []string  // history of the first events with findings
	Dir            string    // logs, journals and databases, if they were kept
}

// FeatureCounts shows how much each feature was exercised, so that a reader can tell what a clean result proves.
type FeatureCounts struct {
	Scheduled, Cancelled int // scheduled events that were kept, and that were cancelled
	Limited, PeakRunning int // events of the subscription with a Limit, and the most handlers that ran at once
	TappedFirst          int // events that the tap saw before their owner's first handler began
	Pauses               int // pauses that NATS confirmed
}

func (r *Report) countFeatures(e Evidence) {
	o := newOracle(e)
	r.Features = FeatureCounts{Cancelled: len(e.Cancelled), PeakRunning: o.checkLimit(), Pauses: len(e.Pauses)}
	r.Webhooks = o.checkWebhooks()
	r.Published = len(e.Publications)
	r.Subscribers = o.checkLedger()
	r.Flows = o.checkFlows()
	ownerBegan := time.Duration(math.MaxInt64)
	for _, order := range e.Orders {
		if order.Due != nil {
			r.Features.Scheduled++
		}
		if order.Consumer == workload.Limited {
			r.Features.Limited++
		}
		if runs := o.runs[order.EventID]; order.Consumer == workload.Late && runs != nil && runs.begun > 0 {
			ownerBegan = min(ownerBegan, runs.first)
		}
	}
	tapped := map[string]bool{}
	for _, entry := range e.Journal {
		if entry.Kind == workload.Tapped && entry.At < ownerBegan {
			tapped[entry.EventID] = true
		}
	}
	r.Features.TappedFirst = len(tapped)
}

// The limits hold for each rule, so that a rule that fails in bulk hides no other.
const (
	maxFindingsShown  = 20
	maxEventsDetailed = 4
)

// Clean reports whether the drill has no findings.
func (r Report) Clean() bool { return len(r.Findings) == 0 }

// Write writes the report as text. The last line is the verdict.
func (r Report) Write(w io.Writer) {
	fmt.Fprintf(w, "soak: seed %d\n", r.Seed)
	faults := 0
	for _, kind := range slices.Sorted(maps.Keys(r.Faults)) {
		fmt.Fprintf(w, "soak: %4d × %s\n", r.Faults[kind], kind)
		faults += r.Faults[kind]
	}
	fmt.Fprintf(w, "soak: %d repeated runs of handlers\n", r.Repeats)
	fmt.Fprintf(w, "soak: %d compensation commands, %d repeated runs of them\n", r.Commands, r.CommandRepeats)
	n := r.Features
	fmt.Fprintf(w, "soak: %d scheduled events, and %d that were cancelled\n", n.Scheduled, n.Cancelled)
	fmt.Fprintf(w, "soak: %d events under a limit of %d, at most %d at once\n", n.Limited, workload.MaxRunning, n.PeakRunning)
	fmt.Fprintf(w, "soak: %d events were tapped before their owner started\n", n.TappedFirst)
	fmt.Fprintf(w, "soak: %d pauses; %d bulk jobs replayed %d events\n", n.Pauses, r.Jobs.Finished, r.Jobs.Replayed)
	hooks := r.Webhooks
	fmt.Fprintf(w, "soak: %d webhooks, %d checked for order, %d repeats; the slowest took %s\n",
		hooks.Accepted, hooks.InOrder, hooks.Repeats, hooks.LongestDelay.Round(time.Second))
	fmt.Fprintf(w, "soak: %d published events, %d subscribers\n", r.Published, len(r.Subscribers))
	for _, s := range r.Subscribers {
		fmt.Fprintf(w, "soak:   %s\n", s)
	}
	fmt.Fprintf(w, "soak: %s\n", r.Flows)
	fmt.Fprintf(w, "soak: %d traces found the events of both databases, and %d said what they lacked\n", r.Traces.Complete, r.Traces.Partial)
	for _, rewind := range r.Rewinds {
		fmt.Fprintf(w, "soak: %s\n", rewind)
	}
	for _, stall := range r.Stalls {
		fmt.Fprintf(w, "soak: %s\n", stall)
	}
	for _, exit := range r.Exits {
		fmt.Fprintf(w, "soak: ended by itself and was started again: %s\n", exit)
	}
	byRule := map[string]int{}
	for _, f := range r.Findings {
		byRule[f.Rule]++
		if byRule[f.Rule] <= maxFindingsShown {
			fmt.Fprintf(w, "soak: WRONG: %s\n", f)
		}
	}
	for _, line := range r.Details {
		fmt.Fprintln(w, line)
	}
	if r.Dir != "" {
		fmt.Fprintf(w, "soak: logs, journals and databases are in %s\n", r.Dir)
	}
	if r.Clean() {
		fmt.Fprintf(w, "soak: %d events, %d faults, clean\n", r.Events, faults)
		return
	}
	var rules []string
	for _, rule := range slices.Sorted(maps.Keys(byRule)) {
		rules = append(rules, fmt.Sprintf("%d of %s", byRule[rule], rule))
	}
	fmt.Fprintf(w, "soak: %d events, %d faults, %d things wrong: %s\n", r.Events, faults, len(r.Findings), strings.Join(rules, ", "))
}

// addDetails collects the history of the first events with findings.
func (r *Report) addDetails(e Evidence) {
	seen := map[string]bool{}
	byRule := map[string]int{}
	for _, f := range r.Findings {
		if f.EventID == "" || seen[f.EventID] || byRule[f.Rule] == maxEventsDetailed {
			continue
		}
		seen[f.EventID] = true
		byRule[f.Rule]++
		r.Details = append(r.Details, "event "+f.EventID)
		for _, row := range e.Rows {
			if row.EventID == f.EventID {
				r.Details = append(r.Details, fmt.Sprintf("  row %+v; fate %+v", row, workload.FateOf(row.Consumer, row.EventID)))
			}
		}
		if n, any := e.Effects[f.EventID]; any {
			r.Details = append(r.Details, fmt.Sprintf("  %d effects", n))
		}
		for i, entry := range e.Ledger {
			if entry.EventID == f.EventID {
				r.Details = append(r.Details, fmt.Sprintf("  ledger entry %d: %s, generation %d", i+1, entry.Subscriber, entry.Generation))
			}
		}
		for _, entry := range e.Journal {
			if entry.EventID == f.EventID {
				r.Details = append(r.Details, fmt.Sprintf("  %s %s, attempt %d, by %s", entry.At, entry.Kind, entry.Attempt, entry.Process))
			}
		}
	}
}
