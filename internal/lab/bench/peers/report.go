package main

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"slices"
	"text/tabwriter"
	"time"
)

// figures holds the results of one peer or raw loop. Scripts read the JSON keys.
type figures struct {
	PerSecond float64 `json:"per_s"`            // throughput on a backlog
	Ratio     float64 `json:"ratio"`            // PerSecond divided by the raw publish rate
	CPU       float64 `json:"cpu_us,omitempty"` // of all processes for an event of the backlog; not measured for the raw loops
	P50       float64 `json:"p50_ms,omitempty"` // latency; not measured for the raw loops
	P99       float64 `json:"p99_ms,omitempty"`
}

// result holds the figures of one run.
type result struct {
	RawPublish figures `json:"raw_publish"`
	RawConsume figures `json:"raw_consume"`
	Watermill  figures `json:"watermill"`
	River      figures `json:"river"`
	Jetmesh    figures `json:"jetmesh"`
	Topic      figures `json:"jetmesh_topic"`
	Listen     figures `json:"listen_notify"`
}

// finish computes the ratios and rounds the results.
func (r *result) finish() {
	raw := r.RawPublish.PerSecond
	for _, f := range []*figures{&r.RawPublish, &r.RawConsume, &r.Watermill, &r.River, &r.Jetmesh, &r.Topic, &r.Listen} {
		f.Ratio = round(f.PerSecond/raw, 3)
		f.PerSecond = round(f.PerSecond, 0)
		f.CPU = round(f.CPU, 1)
		f.P50 = round(f.P50, 3)
		f.P99 = round(f.P99, 3)
	}
}

func writeJSON(results []result) error {
	enc := json.NewEncoder(os.Stdout)
	enc.SetIndent("", "  ")
	return enc.Encode(results)
}

// writeTable writes the median, minimum and maximum of each figure.
func writeTable(results []result) error {
	out := tabwriter.NewWriter(os.Stdout, 0, 8, 2, ' ', 0)
	fmt.Fprintln(out, "\tevents/s\tof raw publish\tCPU µs\tp50 ms\tp99 ms")
	for _, row := range []struct {
		name string
		of   func(result) figures
	}{
		{"raw publish", func(r result) figures { return r.RawPublish }},
		{"raw consume", func(r result) figures { return r.RawConsume }},
		{"jetmesh, Write", func(r result) figures { return r.Jetmesh }},
		{"jetmesh, Publish", func(r result) figures { return r.Topic }},
		{"Watermill", func(r result) figures { return r.Watermill }},
		{"River", func(r result) figures { return r.River }},
		{"LISTEN/NOTIFY", func(r result) figures { return r.Listen }},
	} {
		spread := func(digits int, figure func(figures) float64) string {
			var all []float64
			for _, r := range results {
				all = append(all, figure(row.of(r)))
			}
			slices.Sort(all)
			if all[len(all)-1] == 0 {
				return "" // not measured
			}
			return fmt.Sprintf("%.*f (%.*f–%.*f)", digits, all[len(all)/2], digits, all[0], digits, all[len(all)-1])
		}
		fmt.Fprintf(out, "%s\t%s\t%s\t%s\t%s\t%s\n", row.name,
			spread(0, func(f figures) float64 { return f.PerSecond }), spread(3, func(f figures) float64 { return f.Ratio }),
			spread(0, func(f figures) float64 { return f.CPU }),
			spread(2, func(f figures) float64 { return f.P50 }), spread(2, func(f figures) float64 { return f.P99 }))
	}
	return out.Flush()
}

func round(v float64, digits int) float64 {
	scale := math.Pow10(digits)
	return math.Round(v*scale) / scale
}

func perSecond(n int, took time.Duration) float64 { return float64(n) / took.Seconds() }

// percentile returns the p-th percentile of sorted samples, by the nearest-rank method.
func percentile(sorted []time.Duration, p int) time.Duration {
	return sorted[max((len(sorted)*p+99)/100, 1)-1]
}
