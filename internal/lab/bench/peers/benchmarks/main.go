package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Paths are relative to the repository.
const (
	module       = "internal/lab/bench/peers"
	resultsFile  = ".cache/benchmarks.json"
	manualPage   = "docs/reference/benchmarks.md"
	sizingPage   = "docs/operating/sizing.md"
	choosingPage = "docs/guide/choosing.md"
	readme       = "README.md"
	chartFile    = "docs/pictures/cost.svg"
)

func main() {
	root := flag.String("root", "../../../..", "the repository's folder")
	names := flag.String("parts", "all", "the parts to measure: all, none, or some of "+partNames())
	brief := flag.Bool("brief", false, "try the command with single runs of a second; their figures mean nothing")
	p := fullPlan
	flag.IntVar(&p.runs, "runs", p.runs, "how often a part repeats its runs")
	flag.DurationVar(&p.quiet, "quiet", p.quiet, "length of a run of the parts quiet and steps")
	flag.DurationVar(&p.busy, "busy", p.busy, "length of a run of the parts busy, large and chart")
	flag.DurationVar(&p.hold, "hold", p.hold, "how long the highest rate of events must hold")
	flag.Parse()
	if *brief {
		p = briefPlan
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *root, *names, p); err != nil {
		fmt.Fprintln(os.Stderr, "benchmarks:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, root, names string, p plan) error {
	if flag.NArg() > 0 {
		return fmt.Errorf("unknown arguments %q: name parts with -parts", flag.Args())
	}
	chosen, err := choose(p.parts(), names)
	if err != nil {
		return err
	}
	if err := os.Chdir(root); err != nil {
		return err
	}
	all, err := loadResults()
	if err != nil {
		return err
	}
	if len(chosen) > 0 {
		if err := measure(ctx, chosen, p.brief, all); err != nil {
			return err
		}
	}
	if len(all) == 0 {
		return fmt.Errorf("the pages are unchanged, since %s has no results: run make benchmarks", resultsFile)
	}
	return writePages(all)
}

func partNames() string {
	var names []string
	for _, p := range fullPlan.parts() {
		names = append(names, p.name)
	}
	return strings.Join(names, ",")
}

func choose(parts []part, names string) (chosen []part, _ error) {
	switch names {
	case "all":
		return parts, nil
	case "none":
		return nil, nil
	}
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(parts, func(p part) bool { return p.name == name })
		if i < 0 {
			return nil, fmt.Errorf("-parts must be all or none, or list parts that -help names, not %q", name)
		}
		chosen = append(chosen, parts[i])
	}
	return chosen, nil
}

// measure runs the parts and saves each one's results. If a part fails, the others still run.
func measure(ctx context.Context, parts []part, brief bool, all results) error {
	var total time.Duration
	for _, p := range parts {
		logf("%-10s about %4.1f min", p.name, p.estimate.Minutes())
		total += p.estimate
	}
	logf("%-10s about %4.1f min", "in all", total.Minutes())
	from, err := findOrigin(ctx)
	if err != nil {
		return err
	}
	from.Brief = brief
	// The programs are built now, so that a later edit cannot reach a part.
	programs, err := os.MkdirTemp("", "jetmesh-benchmarks-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(programs)
	if _, err := output(ctx, "go", "-C", module, "build", "-o", programs, ".", "./life", "./flood", "./order"); err != nil {
		return err
	}
	var errs []error
	for _, p := range parts {
		began := time.Now()
		printed, err := p.run(ctx, programs)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			logf("%s failed: %v", p.name, err)
			errs = append(errs, fmt.Errorf("the pages are unchanged, since a part failed: run make benchmarks PARTS=%s: %w", p.name, err))
			continue
		}
		logf("%s took %.1f min", p.name, time.Since(began).Minutes())
		all[p.name] = &record{from, p.args, printed}
		if err := all.save(); err != nil {
			return err
		}
	}
	return errors.Join(errs...)
}

func logf(format string, args ...any) { fmt.Fprintf(os.Stderr, "benchmarks: "+format+"\n", args...) }
