package main

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"text/tabwriter"
)

// result holds one contender's figures. Costs are for one event. Scripts read the JSON keys.
type result struct {
	Name          string   `json:"name"`
	Rate          int      `json:"per_s"`
	Seconds       float64  `json:"seconds"`                // for which that rate was offered
	Held          bool     `json:"held"`                   // whether its p99 was under -p99
	TrialRate     int      `json:"trial_per_s"`            // the highest rate that held in a trial
	FailedRate    int      `json:"failed_per_s,omitempty"` // the lowest rate that failed in a search
	P50           float64  `json:"p50_ms"`
	P99           float64  `json:"p99_ms"`
	CPU           int64    `json:"cpu_us"`
	LibraryCPU    int64    `json:"library_cpu_us,omitempty"` // beyond the floor's
	Commits       float64  `json:"commits"`
	Messages      float64  `json:"nats_messages"`
	PostgresCPU   int64    `json:"postgres_cpu_us"`
	NATSCPU       int64    `json:"nats_cpu_us"`
	ProgramCPU    int64    `json:"program_cpu_us"` // writers, handlers and the relay
	WAL           int64    `json:"wal_bytes"`
	Events        int      `json:"events,omitempty"` // over which the disk was measured
	Tables        int64    `json:"table_bytes,omitempty"`
	Inbox         int64    `json:"inbox_bytes,omitempty"` // part of Tables
	Streams       int64    `json:"stream_bytes,omitempty"`
	OldestSeconds int      `json:"oldest_row_s"`   // at the end; shows whether purging kept up
	Runs          []result `json:"runs,omitempty"` // of which the other figures are the medians
}

var formats = map[string]func([]result) error{"table": writeTable, "json": writeJSON}

func writeJSON(results []result) error {
	enc := json.NewEncoder(os.Stdout)
	enc.SetIndent("", "  ")
	return enc.Encode(results)
}

// writeTable writes a column for each contender.
func writeTable(results []result) error {
	out := tabwriter.NewWriter(os.Stdout, 0, 8, 2, ' ', 0)
	row := func(label, format string, figure func(result) any) {
		fmt.Fprint(out, label)
		for _, r := range results {
			fmt.Fprintf(out, "\t"+format, figure(r))
		}
		fmt.Fprintln(out)
	}
	row("", "%s", func(r result) any { return r.Name })
	searched := results[0].FailedRate > 0
	row("events/s", "%v", func(r result) any {
		if !r.Held {
			return fmt.Sprint(r.Rate, " (did not hold)")
		}
		return r.Rate
	})
	if searched {
		row("  failed at", "%d", func(r result) any { return r.FailedRate })
	}
	if i := slices.IndexFunc(results, func(r result) bool { return r.Name == "river" }); i >= 0 && searched {
		row("  over River's", "%.2f", func(r result) any { return float64(r.Rate) / float64(results[i].Rate) })
	}
	if results[0].TrialRate > 0 {
		row("  in a short trial", "%d", func(r result) any { return r.TrialRate })
	}
	row("p50, ms", "%.1f", func(r result) any { return r.P50 })
	row("p99, ms", "%.1f", func(r result) any { return r.P99 })
	row("CPU time of an event, µs", "%d", func(r result) any { return r.CPU })
	if slices.ContainsFunc(results, func(r result) bool { return r.LibraryCPU != 0 }) {
		row("  beyond the floor's", "%d", func(r result) any { return r.LibraryCPU })
	}
	row("  Postgres", "%d", func(r result) any { return r.PostgresCPU })
	row("  NATS", "%d", func(r result) any { return r.NATSCPU })
	row("  writers, handlers and relay", "%d", func(r result) any { return r.ProgramCPU })
	row("commits of an event", "%.2f", func(r result) any { return r.Commits })
	row("NATS messages of an event", "%.2f", func(r result) any { return r.Messages })
	row("WAL of an event, bytes", "%d", func(r result) any { return r.WAL })
	if results[0].Tables > 0 {
		row("tables of an event, bytes", "%d", func(r result) any { return r.Tables })
		row("  the inbox", "%d", func(r result) any { return r.Inbox })
		row("files of NATS, bytes", "%d", func(r result) any { return r.Streams })
	}
	row("oldest row at the end, s", "%d", func(r result) any { return r.OldestSeconds })
	return out.Flush()
}
