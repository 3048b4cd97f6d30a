package roster

import (
	"cmp"
	"slices"
	"time"
)

const (
	// RunningAfter is how long a handler must run before its process reports it. A quicker one ends before anybody could
	// read the report.
	RunningAfter = time.Second
	// RunReportInterval is the least time between two reports of changed runs.
	RunReportInterval = 2 * time.Second
	// MaxRuns bounds the runs in one record.
	MaxRuns = 200
)

// A Run is a handler's work on one event in a [Process]. It expires in the same way as [Hung].
type Run struct {
	Subscription string    `json:"subscription"`
	EventID      string    `json:"eventId"`
	EventType    string    `json:"eventType"`
	Attempt      int       `json:"attempt"`
	Since        time.Time `json:"since"`                 // by the process's clock
	PastTimeout  bool      `json:"pastTimeout,omitempty"` // the handler ignores its context, and the attempt has failed
	Fair         bool      `json:"fair,omitempty"`        // the subscription has FairBy
	Tenant       string    `json:"tenant,omitempty"`      // with Fair; empty for an event without the header
	CanCancel    bool      `json:"canCancel,omitempty"`   // false for batches and webhooks

	AggregateType string `json:"aggregateType,omitempty"`
	AggregateID   string `json:"aggregateId,omitempty"`

	Instance string `json:"-"` // set by [Runs]
}

// SortRuns puts the longest first.
func SortRuns(runs []Run) {
	slices.SortFunc(runs, func(a, b Run) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.EventID, b.EventID), cmp.Compare(a.Subscription, b.Subscription))
	})
}

// Runs returns the runs that the processes have reported lately, the longest first.
func Runs(processes []Process, now time.Time) (runs []Run) {
	for i := range processes {
		p := &processes[i]
		if now.Sub(p.SeenAt) > HungReportTTL {
			continue
		}
		for _, run := range p.Running {
			run.Instance = p.Instance
			runs = append(runs, run)
		}
	}
	SortRuns(runs)
	return runs
}
