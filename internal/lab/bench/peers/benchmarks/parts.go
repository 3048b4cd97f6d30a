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
	costRuns, runs     int
	cost, length       time.Duration // of a run
	purging, disk      time.Duration // likewise
	trial, aging, hold time.Duration
	p99                time.Duration // of a rate that holds
	backlog, flood     int           // events
	floodLength        time.Duration
}

// A part is one call of life, peers or flood.
type part struct {
	name, program string
	args          []string
	estimate      time.Duration // on two cores
}

var latencyRates = []int{100, 200, 300, 400}

// River allows no cooldown below 1 ms, and its own benchmark has 2 ms. Either may have the lower latency.
var quickCooldowns = []string{"1ms", "2ms"}

const quickRate = 200

func (p plan) parts() []part {
	var latency, chart, purging []string
	for _, l := range loads {
		purging = append(purging, fmt.Sprint(l.contender("topic"), "=", l.rate), fmt.Sprint(l.contender("river"), "=", l.rate))
	}
	for _, rate := range latencyRates {
		latency = append(latency, fmt.Sprint("topic=", rate), fmt.Sprint("once=", rate))
	}
	for _, cooldown := range quickCooldowns {
		latency = append(latency, fmt.Sprint("river@", cooldown, "=", quickRate))
	}
	for _, c := range curves {
		for _, setting := range c.settings {
			chart = append(chart, c.contender(setting))
		}
	}
	// A search tries two to four holds, of which those that fail end early.
	search := max(p.aging, 8*p.trial) + p.hold*9/4 + setUp
	disk := diskContenders()
	return []part{
		{"purging", "life", flags("-purging %s -aging %s -runs %d -length %s", strings.Join(purging, ","), p.aging, p.runs, p.purging),
			time.Duration(len(purging)) * (setUp + p.aging + time.Duration(p.runs)*p.purging)},
		{"disk", "life", flags("-disk %s -length %s", strings.Join(disk, ","), p.disk), time.Duration(len(disk)) * (setUp + p.disk)},
		repeated("cost", "-only", []string{"topic", "topic@40ms", "once", "batch", "topic3"}, 4, p.costRuns, p.cost),
		repeated("latency", "-latency", latency, 0, p.runs, p.length),
		repeated("chart", "-only", chart, 1, p.runs, p.length),
		p.backlogOf(0), p.backlogOf(1), p.backlogOf(2),
		{"highest", "life", flags("-highest -trial %s -aging %s -hold %s -p99 %s", p.trial, p.aging, p.hold, p.p99), 3 * search},
		{"flood", "flood", flags("-events %d -length %s", p.flood, p.floodLength),
			2 * floodCases * (2*setUp + p.floodLength + time.Duration(p.flood)*100*time.Microsecond)},
	}
}

// backlogOf returns the part that drains a backlog of one of the loads.
func (p plan) backlogOf(i int) part {
	l, only := loads[i], "river,topic"
	if l.subscribers == 1 {
		only += ",jetmesh"
	}
	args := flags("-only %s -rate 0 -runs %d -events %d -payload %d -subscribers %d", only, p.runs, p.backlog/l.subscribers, l.payload, l.subscribers)
	perEvent := time.Duration(350+l.payload/5) * time.Microsecond
	return part{backlogParts[i], "peers", args, time.Duration(p.runs) * (setUp + time.Duration(p.backlog)*perEvent)}
}

const floodCases = 21

// setUp is the time for a contender's servers and warm-up.
const setUp = 3 * time.Second

// repeated returns a part in which life runs contenders in turn, beside the yardsticks that it adds.
func repeated(name, flag string, contenders []string, yardsticks, runs int, length time.Duration) part {
	args := flags("%s %s -runs %d -length %s", flag, strings.Join(contenders, ","), runs, length)
	return part{name, "life", args, time.Duration(runs*(len(contenders)+yardsticks)) * (setUp + length)}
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
