package main

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strings"
)

// writePages writes the blocks of both pages, and the chart. If a figure or a marker is missing, it writes nothing.
func writePages(all results) error {
	r := &report{all, map[string]error{}}
	pages := map[string]map[string]string{
		manualPage: {
			"origin": all.origins(), "cost": r.cost(), "chart": r.chart("../pictures/cost.svg"), "latency": r.latency(),
			"highest": r.highestRates(), "backlog": r.backlogs(), "disk": r.disk(), "flood": r.flood(),
		},
		readme: {"summary": r.summary() + "\n\n" + r.chart(chartFile) + "\n\n" + all.origins()},
	}
	if err := errors.Join(slices.Collect(maps.Values(r.errs))...); err != nil {
		return err
	}
	svg, err := r.drawChart()
	if err != nil {
		return fmt.Errorf("draw the chart: %w", err)
	}
	files := map[string]string{chartFile: svg}
	for name, blocks := range pages {
		text, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		files[name] = string(text)
		for block, content := range blocks {
			if files[name], err = fill(files[name], block, content); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	for name, text := range files {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			return err
		}
		logf("wrote %s", name)
	}
	return nil
}

var labels = map[string]string{
	"floor": "No library", "floor3": "No library, three effects", "river": "River", "river3": "River, three jobs",
	"topic": "`Publish`", "topic@40ms": "`Publish`, `--gather 40ms`", "topic3": "`Publish`, three subscribers",
	"once": "`Write`", "batch": "`Write`, `HandleBatch`",
}

// compared lists the columns of most tables, and peers their names in the part backlog.
var (
	compared = []string{"topic", "once", "river"}
	peers    = map[string]string{"topic": "jetmesh_topic", "once": "jetmesh", "river": "river"}
)

// compare adds a row with a cell for each compared contender.
func (t *table) compare(label string, cell func(name string) string) {
	row := []string{label}
	for _, name := range compared {
		row = append(row, cell(name))
	}
	t.add(row...)
}

func comparison() (t table) {
	t.compare("figure", func(name string) string { return labels[name] })
	return t
}

func (f figures) runs() string { return fmt.Sprintf("%s of %g s", mediansOf(len(f.Runs)), f.Seconds) }

func (f figures) latency() string { return tenths(f.P50) + " / " + tenths(f.P99) }

// each returns one figure of each run.
func (f figures) each(figure func(figures) float64) (values []float64) {
	for _, run := range f.Runs {
		values = append(values, figure(run))
	}
	return values
}

func (r *report) cost() string {
	t := table{{"way", "share over River's", "share, µs", "all CPU time, µs", "latency, ms"}}
	for _, name := range []string{"topic", "topic@40ms", "once", "batch", "river", "floor", "topic3", "river3", "floor3"} {
		f := r.of("cost", name)
		ratio := spread(f.each(func(f figures) float64 { return f.Share }), hundredths)
		share := spread(f.each(func(f figures) float64 { return f.LibraryCPU }), whole)
		if strings.HasPrefix(name, "river") {
			ratio = "1"
		}
		if strings.HasPrefix(name, "floor") {
			ratio, share = "", ""
		}
		t.add(labels[name], ratio, share, whole(f.CPU), f.latency())
	}
	river := r.of("cost", "river")
	return fmt.Sprintf("%s, at %s events a second.\n\n%s", river.runs(), whole(river.Rate), t)
}

func (r *report) latency() string {
	t := table{{"events a second", labels["topic"], labels["once"]}}
	for _, cooldown := range quickCooldowns {
		t[0] = append(t[0], "River, cooldown "+spaced(cooldown))
	}
	for _, rate := range latencyRates {
		row := []string{fmt.Sprint(rate), r.at("latency", "topic", rate).latency(), r.at("latency", "once", rate).latency()}
		for _, cooldown := range quickCooldowns {
			cell := ""
			if rate == quickRate {
				cell = r.at("latency", "river@"+cooldown, rate).latency()
			}
			row = append(row, cell)
		}
		t.add(row...)
	}
	write := r.at("latency", "once", quickRate)
	return fmt.Sprintf("%s, in ms.\n\n%s\n\nAt %d a second, the 99th percentile of `Write` is %s times that of the quicker River.",
		write.runs(), t, quickRate, hundredths(write.P99/r.quickestRiver().P99))
}

// quickestRiver returns the figures of the cooldown with the lowest 99th percentile.
func (r *report) quickestRiver() figures {
	best := figures{P99: math.Inf(1)}
	for _, cooldown := range quickCooldowns {
		if f := r.at("latency", "river@"+cooldown, quickRate); f.P99 < best.P99 {
			best = f
		}
	}
	return best
}

func (r *report) highestRates() string {
	t := comparison()
	t.compare("Highest rate that held, events/s", func(name string) string { return whole(r.highest(name).Rate) })
	t.compare("Lowest rate that failed, events/s", func(name string) string { return whole(r.highest(name).FailedRate) })
	t.compare("All CPU time of an event at the rate that held, µs", func(name string) string { return whole(r.highest(name).CPU) })
	return fmt.Sprintf("One search each. A rate holds if its 99th percentile over %g s is under %s.\n\n%s",
		r.highest("river").Seconds, spaced(r.flag("highest", "-p99")), t)
}

func (r *report) backlogs() string {
	t := comparison()
	t.compare("Events a second", func(name string) string { return spread(r.backlog(peers[name]), rough) })
	var events float64
	if _, err := fmt.Sscan(r.flag("backlog", "-events"), &events); err != nil {
		r.lacks("backlog", "number of events")
	}
	return fmt.Sprintf("%s, with %s events.\n\n%s", mediansOf(len(r.backlog("river"))), whole(events), t)
}

func (r *report) disk() string {
	t := comparison()
	kB := func(label string, bytes func(figures) float64) {
		t.compare(label, func(name string) string { return tenths(bytes(r.of("cost", name)) / 1000) })
	}
	kB("Tables and indexes, kB", func(f figures) float64 { return f.Tables })
	kB("Files of NATS, kB", func(f figures) float64 { return f.Streams })
	kB("WAL, with that of the business rows, kB", func(f figures) float64 { return f.WAL })
	return t.String()
}

func (r *report) summary() string {
	share := func(name string) string { return fmt.Sprintf("%.3g", math.Round(r.of("cost", name).Share*100)/100) }
	t := comparison()
	t.compare(fmt.Sprintf("CPU time that the library adds to an event, over River's, at %s a second", whole(r.of("cost", "river").Rate)), share)
	t.add("The same for three subscribers, or three jobs", share("topic3"), "", share("river3"))
	t.compare(fmt.Sprintf("Latency at %d a second, with River at its quickest: median / 99th percentile, ms", quickRate), func(name string) string {
		if name == "river" {
			return r.quickestRiver().latency()
		}
		return r.at("latency", name, quickRate).latency()
	})
	t.compare("Highest rate that held, events/s", func(name string) string { return whole(r.highest(name).Rate) })
	t.compare("Draining a backlog with empty handlers, events/s", func(name string) string { return rough(median(r.backlog(peers[name]))) })
	return t.String()
}
