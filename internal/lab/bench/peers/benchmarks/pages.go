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

// A block is a generated passage of a page.
type block struct {
	page, name string
	parts      []string // that it shows
	text       func(*report) string
}

var backlogParts = []string{"backlog", "backlog4k", "backlog4k3"}

var blocks = []block{
	{manualPage, "purging", []string{"purging"}, (*report).purging},
	{manualPage, "disk", []string{"disk"}, (*report).disk},
	{manualPage, "cost", []string{"cost"}, (*report).cost},
	{manualPage, "chart", []string{"chart"}, (*report).chart},
	{manualPage, "latency", []string{"latency"}, (*report).latency},
	{manualPage, "highest", []string{"highest"}, (*report).highestRates},
	{manualPage, "backlog", backlogParts, (*report).backlogs},
	{manualPage, "flood", []string{"flood"}, (*report).flood},
	{sizingPage, "sizes", []string{"disk"}, (*report).sizes},
	{readme, "summary", []string{"purging", "disk"}, (*report).summary},
}

// writePages writes the chart and each block whose parts have results. If a figure or a marker is missing, it writes nothing.
func writePages(all results) (err error) {
	r := &report{all, map[string]error{}}
	files := map[string]string{}
	replace := func(page, name, text string) error {
		if files[page] == "" {
			old, err := os.ReadFile(page)
			if err != nil {
				return err
			}
			files[page] = string(old)
		}
		if files[page], err = fill(files[page], name, text); err != nil {
			return fmt.Errorf("%s: %w", page, err)
		}
		return nil
	}
	errs := []error{replace(manualPage, "origin", all.machines())}
	for _, b := range blocks {
		if slices.ContainsFunc(b.parts, func(part string) bool { return all[part] == nil }) {
			logf("%s keeps its block %s, which needs PARTS=%s", b.page, b.name, strings.Join(b.parts, ","))
			continue
		}
		errs = append(errs, replace(b.page, b.name, b.text(r)+"\n\n"+all.commits(b.parts)))
	}
	if all["chart"] != nil {
		files[chartFile], err = r.drawChart()
		errs = append(errs, err)
	}
	if err := errors.Join(slices.AppendSeq(errs, maps.Values(r.errs))...); err != nil {
		return err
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
	t := table{{"events", labels["topic"], labels["once"], labels["river"]}}
	for i, part := range backlogParts {
		rates, cpu := []string{loads[i].label + ": events a second"}, []string{"CPU time, µs"}
		for _, name := range compared {
			var runs figures
			if name != "once" || loads[i].subscribers == 1 {
				runs.Runs = r.backlog(part, peers[name])
			}
			rates = append(rates, spread(runs.each(func(f figures) float64 { return f.Rate }), rough))
			cpu = append(cpu, spread(runs.each(func(f figures) float64 { return f.CPU }), whole))
		}
		t.add(rates...)
		t.add(cpu...)
	}
	var deliveries float64
	if _, err := fmt.Sscan(r.flag("backlog", "-events"), &deliveries); err != nil {
		r.lacks("backlog", "number of events")
	}
	return fmt.Sprintf("%s, with %s deliveries.\n\n%s", mediansOf(len(r.backlog("backlog", "river"))), whole(deliveries), t)
}
