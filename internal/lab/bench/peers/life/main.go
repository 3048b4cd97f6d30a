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
	"strconv"
	"strings"
	"syscall"
	"time"

	"jetmesh/internal/devserver/natsd"
)

// settings holds the flags.
type settings struct {
	rate, runs              int
	length                  time.Duration
	only                    string
	highest, statements     bool
	rates, output, profiles string
	trial, hold             time.Duration
	attempts                int
	writers, handlers       int
	riverWorkers            int
	riverCooldown           time.Duration
	riverPlans              string
	batchSize               int
	batchWait               time.Duration
}

func main() {
	natsd.MaybeChildMain()
	var s settings
	flag.IntVar(&s.rate, "rate", 400, "events a second at which the costs are compared")
	flag.IntVar(&s.runs, "runs", 3, "how often the costs are compared")
	flag.DurationVar(&s.length, "length", 15*time.Second, "how long each contender runs at -rate")
	flag.StringVar(&s.only, "only", "once,topic,batch", "the contenders whose cost is compared with River's")
	flag.BoolVar(&s.statements, "statements", false, "print each SQL statement's calls and time for one event; this adds to the CPU time")
	flag.BoolVar(&s.highest, "highest", false, "find the highest rate that holds; -rates, -trial, -hold and -attempts imply it")
	flag.StringVar(&s.rates, "rates", "river=800,once=1000,topic=1000,batch=1500", "the contenders in order, each with its starting rate in events a second")
	flag.DurationVar(&s.trial, "trial", 4*time.Second, "length of a trial; 0 skips the trials and holds the starting rate")
	flag.DurationVar(&s.hold, "hold", 5*time.Minute, "how long a rate must hold")
	flag.IntVar(&s.attempts, "attempts", 6, "how many rates may try to hold; the last runs to its end, whatever its p99")
	flag.IntVar(&s.writers, "writers", 16, "connections that commit events")
	flag.IntVar(&s.handlers, "handlers", 16, "connections that commit effects")
	flag.IntVar(&s.riverWorkers, "river-workers", 2000, "River's MaxWorkers")
	flag.DurationVar(&s.riverCooldown, "river-cooldown", 10*time.Millisecond, "River's FetchCooldown")
	flag.StringVar(&s.riverPlans, "river-plans", "force_generic_plan", "plan_cache_mode of River's Postgres; Postgres's default is auto")
	flag.IntVar(&s.batchSize, "batch-size", 100, "BatchSize of OnceBatch")
	flag.DurationVar(&s.batchWait, "batch-wait", 10*time.Millisecond, "BatchWait of OnceBatch")
	flag.StringVar(&s.profiles, "profiles", "", "folder for a CPU profile of this process while each contender holds its rate")
	flag.StringVar(&s.output, "o", "table", "table or json")
	flag.Parse()
	flag.Visit(func(f *flag.Flag) {
		s.highest = s.highest || slices.Contains([]string{"rates", "trial", "hold", "attempts"}, f.Name)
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
	if s.highest {
		measure = compareHighest
	}
	results, err := measure(ctx, s)
	if len(results) > 0 {
		err = errors.Join(err, formats[s.output](results))
	}
	return err
}

// compareHighest finds each contender's highest rate. If one fails, it still returns the others.
func compareHighest(ctx context.Context, s settings) ([]result, error) {
	entries, err := parseRates(s.rates)
	if err != nil {
		return nil, err
	}
	var results []result
	var errs []error
	for _, e := range entries {
		r, err := measureLife(ctx, s, e)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", e.name, err))
		} else {
			results = append(results, r)
		}
		if ctx.Err() != nil {
			break
		}
	}
	return results, errors.Join(errs...)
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
	check(s.rate >= 1 && s.rate <= 100_000, "rate", "between 1 and 100000", s.rate)
	check(s.length >= time.Second && s.length <= time.Hour, "length", "between 1s and 1h", s.length)
	check(s.runs >= 1, "runs", "at least 1", s.runs)
	check(s.attempts >= 1, "attempts", "at least 1", s.attempts)
	check(s.writers >= 1 && s.writers <= 500, "writers", "between 1 and 500", s.writers)
	check(s.handlers >= 1 && s.handlers <= 500, "handlers", "between 1 and 500", s.handlers)
	check(formats[s.output] != nil, "o", "table or json", s.output)
	if flag.NArg() > 0 {
		errs = append(errs, fmt.Errorf("unknown arguments %q", flag.Args()))
	}
	return errors.Join(errs...)
}

// An entry is a contender's name with its starting rate.
type entry struct {
	name string
	rate int
}

func parseRates(list string) ([]entry, error) {
	var entries []entry
	for item := range strings.SplitSeq(list, ",") {
		name, number, _ := strings.Cut(item, "=")
		rate, err := strconv.Atoi(number)
		if contenders[name] == nil || err != nil || rate < minRate || rate > 100_000 {
			return nil, fmt.Errorf("-rates must list river, once, topic or batch with a rate between %d and 100000, such as once=2000, not %q", minRate, item)
		}
		entries = append(entries, entry{name, rate})
	}
	return entries, nil
}
