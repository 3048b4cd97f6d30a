package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// A plan says how often and how long the parts measure.
type plan struct {
	brief              bool
	runs               int
	quiet, busy        time.Duration // length of a run at a low rate, and at a high one
	disk, kept         int           // events: of a growing table, and of one that is purged
	trial, aging, hold time.Duration
	p99                time.Duration // of a rate that holds
	stepsHold          time.Duration // likewise for workflows, whose steps each add latency
	stepsP99           time.Duration
	backlog, flood     int // events
	held               int // events behind exhausted ones
	floodLength        time.Duration
}

var fullPlan = plan{
	runs: 3, quiet: 8 * time.Second, busy: 4 * time.Second, disk: 5000, kept: 3000,
	trial: 4 * time.Second, aging: 65 * time.Second, hold: 30 * time.Second, p99: 100 * time.Millisecond,
	stepsHold: 10 * time.Second, stepsP99: 500 * time.Millisecond,
	backlog: 40_000, flood: 100_000, held: 1_000_000, floodLength: 10 * time.Second,
}

var briefPlan = plan{
	brief: true, runs: 1, quiet: time.Second, busy: time.Second, disk: 100, kept: 100,
	aging: time.Second, hold: time.Second, p99: 800 * time.Millisecond,
	stepsHold: time.Second, stepsP99: 500 * time.Millisecond,
	backlog: 2000, flood: 5000, held: 2000, floodLength: time.Second,
}

// A part is one call of life, peers, flood or order.
type part struct {
	name, program string
	args          []string
	estimate      time.Duration // on two cores
}

func (p plan) parts() []part {
	var parts []part
	for _, l := range loads {
		length := p.busy
		if l.rate < 100 {
			length = p.quiet
		}
		parts = append(parts, p.inTurn(l.part, l.contenders(), length))
	}
	parts = append(parts, p.diskOfSamples("disk", diskSamples), p.diskOfSamples("sizes", sizeSamples()), p.lean())
	parts = append(parts, p.ofWorkflows()...)
	parts = append(parts, p.chart(), p.highest())
	for _, b := range backlogs {
		parts = append(parts, p.backlogOf(b))
	}
	return append(parts, p.floods(), p.order())
}

// setUp is the time for a contender's servers and warm-up.
const setUp = 4 * time.Second

// inTurn returns a part in which the contenders take turns, with random arrivals.
func (p plan) inTurn(name string, contenders []string, length time.Duration) part {
	args := flags("-latency %s -arrivals random -runs %d -length %s", strings.Join(contenders, ","), p.runs, length)
	return part{name, "life", args, time.Duration(p.runs*len(contenders)) * (setUp + length)}
}

func (p plan) diskOfSamples(name string, samples []sample) part {
	var contenders []string
	var estimate time.Duration
	for _, s := range samples {
		contenders = append(contenders, fmt.Sprint(s.contender(), "=", s.rate()))
		estimate += p.diskTime(s.rate())
	}
	return part{name, "life", flags("-disk %s -events %d", strings.Join(contenders, ","), p.disk), estimate}
}

// diskTime allows for the vacuum after each second.
func (p plan) diskTime(rate int) time.Duration {
	return setUp + time.Duration(1+p.disk/rate)*1200*time.Millisecond
}

func (p plan) ofWorkflows() []part {
	var quiet, busy []string
	var diskTime time.Duration
	for _, w := range workflows {
		quiet = append(quiet, fmt.Sprint(w.name, "=", workflowRate))
		busy = append(busy, fmt.Sprint(w.name, "=", w.busyRate))
		diskTime += p.diskTime(w.busyRate)
	}
	rates := strings.Join(busy, ",")
	return []part{
		p.inTurn("steps", quiet, p.quiet),
		// DBOS purges nothing by itself, so no contender ages.
		{"stepsrate", "life", flags("-rates %s -trial 0 -aging 0 -hold %s -p99 %s", rates, p.stepsHold, p.stepsP99), 3 * (setUp + 3*p.stepsHold)},
		{"stepsdisk", "life", flags("-disk %s -events %d", rates, p.disk), diskTime},
	}
}

func (p plan) chart() part {
	var points []string
	for _, c := range curves {
		for _, setting := range c.settings {
			points = append(points, c.contender(setting))
		}
	}
	args := flags("-only %s -runs %d -length %s", strings.Join(points, ","), p.runs, p.busy)
	withFloor := len(points) + 1
	return part{"chart", "life", args, time.Duration(p.runs*withFloor) * (setUp + p.busy)}
}

func (p plan) highest() part {
	// A search tries two to four holds, of which those that fail end early.
	search := max(p.aging, 8*p.trial) + p.hold*9/4 + setUp
	return part{"highest", "life", flags("-highest -trial %s -aging %s -hold %s -p99 %s", p.trial, p.aging, p.hold, p.p99), 3 * search}
}

func (p plan) backlogOf(b backlog) part {
	only := "river,topic"
	if b.subscribers == 1 {
		only += ",jetmesh"
	}
	args := flags("-only %s -rate 0 -runs %d -events %d -payload %d -subscribers %d", only, p.runs, p.backlog/b.subscribers, b.payload, b.subscribers)
	perEvent := time.Duration(350+b.payload/5) * time.Microsecond
	return part{b.part, "peers", args, time.Duration(p.runs) * (setUp + time.Duration(p.backlog)*perEvent)}
}

func (p plan) floods() part {
	args := flags("-only %s -events %d -length %s", strings.Join(floodCases, ","), p.flood, p.floodLength)
	run := 2*setUp + p.floodLength + time.Duration(p.flood)*100*time.Microsecond
	return part{"flood", "flood", args, time.Duration(2*len(floodCases)) * run}
}

func (p plan) order() part {
	events := p.backlog / 2
	round := 8*setUp + time.Duration(events)*2*time.Millisecond
	return part{"order", "order", flags("-events %d -held %d -runs %d", events, p.held, p.runs), time.Duration(p.runs)*round + time.Duration(p.held)*150*time.Microsecond}
}

func flags(format string, args ...any) []string { return strings.Fields(fmt.Sprintf(format, args...)) }

// run returns the part's results as JSON.
func (p part) run(ctx context.Context, programs string) ([]byte, error) {
	logf("%s: %s %s", p.name, p.program, strings.Join(p.args, " "))
	return output(ctx, filepath.Join(programs, p.program), append([]string{"-o", "json"}, p.args...)...)
}

func output(ctx context.Context, program string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // lets it stop its servers
	printed, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Base(program), err)
	}
	return printed, nil
}
