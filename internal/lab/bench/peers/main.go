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

	"jetmesh/internal/lab/bench/peers/orders"
)

var peerNames = []string{"jetmesh", "topic", "watermill", "river", "listen"}

// settings holds the flags.
type settings struct {
	runs, events, rate       int
	payloadSize, subscribers int
	only                     []string
}

func main() {
	var s settings
	flag.IntVar(&s.runs, "runs", 5, "how often everything is measured")
	flag.IntVar(&s.events, "events", 100_000, "of each backlog")
	flag.IntVar(&s.payloadSize, "payload", 300, "bytes of each event")
	flag.IntVar(&s.subscribers, "subscribers", 1, "of each event; more than one needs -rate 0, and only topic or river")
	flag.IntVar(&s.rate, "rate", 200, "events per second while latency is measured; 0 leaves latency out")
	only := flag.String("only", strings.Join(peerNames, ","), "the peers to measure")
	output := flag.String("o", "table", "table, of medians, or json, of each run")
	flag.Parse()
	s.only = strings.Split(*only, ",")
	debug.SetGCPercent(400) // as in jetmesh bench
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := measureAll(ctx, s, *output); err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func measureAll(ctx context.Context, s settings, output string) error {
	var errs []error
	if s.runs < 1 {
		errs = append(errs, fmt.Errorf("-runs must be at least 1, not %d", s.runs))
	}
	if s.events < 1 || s.events > 1_000_000 {
		errs = append(errs, fmt.Errorf("-events must be between 1 and 1000000, not %d", s.events))
	}
	if s.rate < 0 || s.rate > 10_000 {
		errs = append(errs, fmt.Errorf("-rate must be between 0 and 10000, not %d", s.rate))
	}
	if s.payloadSize < orders.MinSize || s.payloadSize > orders.MaxSize {
		errs = append(errs, fmt.Errorf("-payload must be between %d and %d, not %d", orders.MinSize, orders.MaxSize, s.payloadSize))
	}
	if s.subscribers < 1 || s.subscribers > 10 {
		errs = append(errs, fmt.Errorf("-subscribers must be between 1 and 10, not %d", s.subscribers))
	}
	fansOut := !slices.ContainsFunc(s.only, func(name string) bool { return name != "topic" && name != "river" })
	if s.subscribers > 1 && (s.rate > 0 || !fansOut) {
		errs = append(errs, errors.New("with several -subscribers, give -rate 0, and only topic or river in -only"))
	}
	for _, name := range s.only {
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
	for i := range s.runs {
		fmt.Fprintf(os.Stderr, "peers: run %d of %d\n", i+1, s.runs)
		r, err := measureOnce(ctx, s)
		if err != nil {
			return fmt.Errorf("run %d: %w", i+1, err)
		}
		results = append(results, r)
	}
	return write(results)
}
