package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"syscall"
	"time"

	"jetmesh/internal/devserver/natsd"
)

// settings holds the flags.
type settings struct {
	rate, runs, events      int
	arrivals                string
	seed                    uint64 // set for each run
	length                  time.Duration
	only, latency           string
	purging, disk           string
	highest, statements     bool
	rates, output, profiles string
	trial, aging, hold      time.Duration
	gather, maxP99          time.Duration
	subscribers             int  // set for each contender
	perCopy, keys           bool // likewise
	turnovers               int
	writers, handlers       int
	river                   riverSettings
	batchSize               int
	batchWait               time.Duration
}

func main() {
	natsd.MaybeChildMain()
	var s settings
	flag.IntVar(&s.rate, "rate", 400, "events a second at which the costs are compared")
	flag.StringVar(&s.arrivals, "arrivals", "even", "even, or random as in a Poisson process")
	flag.IntVar(&s.runs, "runs", 3, "how often the costs are compared")
	flag.DurationVar(&s.length, "length", 15*time.Second, "how long each contender runs at -rate")
	flag.StringVar(&s.only, "only", "river,once,topic,batch", "the contenders whose cost is compared: river, river3, once, batch, topic, topic3, saga, flow, dbos; with a payload: topic:4000; with a wait: topic@40ms, once@off, river@1ms, river@default; with lz4: topic:4000+lz4")
	flag.StringVar(&s.latency, "latency", "", "run just these contenders, each at its own rate, such as once=200,river@1ms=200")
	flag.StringVar(&s.purging, "purging", "", "run just these contenders, each for -aging and then -runs times, such as topic:4000,river:4000")
	flag.StringVar(&s.disk, "disk", "", "run just these contenders, and measure their disk space after a vacuum")
	flag.IntVar(&s.events, "events", 5000, "the least number of events over which -disk measures")
	flag.IntVar(&s.turnovers, "turnovers", 0, "with -disk: keep only -events, and measure after purges have replaced them this often")
	flag.Func("gather", "the relay's Gather: off, or 1ms to 100ms (default 10ms)", func(text string) (err error) {
		s.gather, err = parseWait(text)
		return err
	})
	flag.BoolVar(&s.statements, "statements", false, "print each SQL statement's calls and time for one event; this adds to the CPU time")
	flag.BoolVar(&s.highest, "highest", false, "find the highest rate that holds; -rates, -trial, -hold and, without -purging, -aging imply it")
	flag.StringVar(&s.rates, "rates", "river=1200,once=1600,topic=1400", "the contenders in order, each with its starting rate in events a second")
	flag.DurationVar(&s.trial, "trial", 4*time.Second, "length of a trial; 0 skips the trials")
	flag.DurationVar(&s.aging, "aging", shortRetention+5*time.Second, "how long the load runs before the first hold, so that purging has begun; with 0, nothing is purged")
	flag.DurationVar(&s.hold, "hold", time.Minute, "how long a rate must hold")
	flag.DurationVar(&s.maxP99, "p99", 100*time.Millisecond, "a rate holds if its 99th percentile is below this")
	flag.IntVar(&s.writers, "writers", 16, "connections that commit events")
	flag.IntVar(&s.handlers, "handlers", usualHandlers, "connections that commit effects")
	flag.IntVar(&s.river.workers, "river-workers", 2000, "River's MaxWorkers")
	flag.DurationVar(&s.river.cooldown, "river-cooldown", 10*time.Millisecond, "River's FetchCooldown")
	flag.DurationVar(&s.river.poll, "river-poll", 20*time.Millisecond, "River's FetchPollInterval, if its cooldown is no longer")
	flag.StringVar(&s.river.plans, "river-plans", "force_generic_plan", "plan_cache_mode of River's Postgres; Postgres's default is auto")
	flag.IntVar(&s.batchSize, "batch-size", 100, "BatchSize of OnceBatch")
	flag.DurationVar(&s.batchWait, "batch-wait", 10*time.Millisecond, "BatchWait of OnceBatch")
	flag.StringVar(&s.profiles, "profiles", "", "absolute path of a folder for CPU profiles of the writers, handlers and relay, one for each run")
	flag.StringVar(&s.output, "o", "table", "table or json")
	flag.Parse()
	flag.Visit(func(f *flag.Flag) {
		s.highest = s.highest || slices.Contains([]string{"rates", "trial", "hold"}, f.Name) || f.Name == "aging" && s.purging == ""
	})
	debug.SetGCPercent(400) // as in jetmesh bench
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := compare(ctx, s); err != nil {
		fmt.Fprintln(os.Stderr, "life:", err)
		os.Exit(1)
	}
}

func compare(ctx context.Context, s settings) error {
	if err := s.check(); err != nil {
		return err
	}
	measure := compareCost
	switch {
	case s.latency != "":
		measure = compareLatency
	case s.purging != "":
		measure = comparePurging
	case s.disk != "":
		measure = compareDisk
	case s.highest:
		measure = compareHighest
	}
	results, err := measure(ctx, s)
	if len(results) > 0 {
		err = errors.Join(err, formats[s.output](results))
	}
	return err
}

// retention is how long a contender keeps a handled event. Only a load that ages meets purging.
func (s settings) retention() time.Duration {
	if s.aging > 0 && (s.highest || s.purging != "") {
		return shortRetention
	}
	return 24 * time.Hour
}

func (s settings) check() error {
	var errs []error
	check := func(ok bool, name, want string, got any) {
		if !ok {
			errs = append(errs, fmt.Errorf("-%s must be %s, not %v", name, want, got))
		}
	}
	check(s.trial == 0 || s.trial >= time.Second && s.trial <= time.Minute, "trial", "0, or between 1s and 1m", s.trial)
	check(s.hold >= time.Second && s.hold <= time.Hour, "hold", "between 1s and 1h", s.hold)
	check(s.rate >= 1 && s.rate <= maxRate, "rate", "between 1 and 100000", s.rate)
	check(s.length >= time.Second && s.length <= time.Hour, "length", "between 1s and 1h", s.length)
	check(s.maxP99 > 0, "p99", "positive", s.maxP99)
	check(s.runs >= 1, "runs", "at least 1", s.runs)
	check(s.turnovers >= 0, "turnovers", "at least 0", s.turnovers)
	check(s.events >= 1, "events", "at least 1", s.events)
	check(arrivalsByName[s.arrivals] != nil, "arrivals", "even or random", s.arrivals)
	check(s.aging >= 0 && s.aging <= time.Hour, "aging", "between 0 and 1h", s.aging)
	modes := slices.DeleteFunc([]bool{s.latency != "", s.purging != "", s.disk != "", s.highest}, func(chosen bool) bool { return !chosen })
	if len(modes) > 1 {
		errs = append(errs, errors.New("give only one of -latency, -purging, -disk and -highest"))
	}
	check(s.writers >= 1 && s.writers <= 500, "writers", "between 1 and 500", s.writers)
	check(s.handlers >= 1 && s.handlers <= 500, "handlers", "between 1 and 500", s.handlers)
	check(formats[s.output] != nil, "o", "table or json", s.output)
	if flag.NArg() > 0 {
		errs = append(errs, fmt.Errorf("unknown arguments %q", flag.Args()))
	}
	return errors.Join(errs...)
}
