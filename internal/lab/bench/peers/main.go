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
	"strings"
	"syscall"
)

var peerNames = []string{"jetmesh", "topic", "watermill", "river", "listen"}

func main() {
	runs := flag.Int("runs", 5, "how often everything is measured")
	events := flag.Int("events", 100_000, "of each backlog")
	rate := flag.Int("rate", 200, "events per second while latency is measured; 0 leaves latency out")
	only := flag.String("only", strings.Join(peerNames, ","), "the peers to measure")
	output := flag.String("o", "table", "table, of medians, or json, of each run")
	flag.Parse()
	debug.SetGCPercent(400) // as in jetmesh bench
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := measureAll(ctx, *runs, *events, *rate, strings.Split(*only, ","), *output); err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func measureAll(ctx context.Context, runs, events, rate int, only []string, output string) error {
	var errs []error
	if runs < 1 {
		errs = append(errs, fmt.Errorf("-runs must be at least 1, not %d", runs))
	}
	if events < 1 || events > 1_000_000 {
		errs = append(errs, fmt.Errorf("-events must be between 1 and 1000000, not %d", events))
	}
	if rate < 0 || rate > 10_000 {
		errs = append(errs, fmt.Errorf("-rate must be between 0 and 10000, not %d", rate))
	}
	for _, name := range only {
		if !slices.Contains(peerNames, name) {
			errs = append(errs, fmt.Errorf("-only must list some of %s, not %q", strings.Join(peerNames, ", "), name))
		}
	}
	write, ok := map[string]func([]result) error{"table": writeTable, "json": writeJSON}[output]
	if !ok {
		errs = append(errs, fmt.Errorf("-o must be table or json, not %q", output))
	}
	if flag.NArg() > 0 {
		errs = append(errs, fmt.Errorf("unknown arguments %q", flag.Args()))
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	var results []result
	for i := range runs {
		fmt.Fprintf(os.Stderr, "peers: run %d of %d\n", i+1, runs)
		r, err := measureOnce(ctx, events, rate, only)
		if err != nil {
			return fmt.Errorf("run %d: %w", i+1, err)
		}
		results = append(results, r)
	}
	return write(results)
}
