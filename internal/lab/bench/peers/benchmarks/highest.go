package main

import "fmt"

func (r *report) highestRates() string {
	t := table{{"figure", labels["topic"], labels["once"], labels["river@10ms"]}}
	add := func(label string, figure func(figures) float64) {
		row := []string{label}
		for _, name := range compared {
			row = append(row, whole(figure(r.highest("highest", name))))
		}
		t.add(row...)
	}
	add("Highest rate that held, events/s", func(f figures) float64 { return f.Rate })
	add("Lowest rate that failed, events/s", func(f figures) float64 { return f.FailedRate })
	add("All CPU time of an event at the rate that held, µs", func(f figures) float64 { return f.CPU })
	return fmt.Sprintf("One search each. A rate holds if its 99th percentile over %g s is under %s.\n\n%s",
		r.highest("highest", "river").Seconds, spaced(r.flag("highest", "-p99")), t)
}
