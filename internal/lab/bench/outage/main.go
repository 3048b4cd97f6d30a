package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/bench/disk"
	"jetmesh/internal/devserver/natsd"
)

func main() {
	natsd.MaybeChildMain()
	cfg := config{log: zerolog.Nop()}
	flag.IntVar(&cfg.rate, "rate", 500, "events a second, at least 50")
	flag.DurationVar(&cfg.ackWait, "ack-wait", 30*time.Second, "the subscriptions' AckWait")
	names := flag.String("faults", "lame-duck,sigterm,kill,kill,kill", "the faults, in order: lame-duck and sigterm restart each server, kill ends a leader")
	verbose := flag.Bool("v", false, "log what the relay and the services do")
	flag.Parse()
	if *verbose {
		cfg.log = zerolog.New(zerolog.ConsoleWriter{Out: os.Stderr, NoColor: true, TimeFormat: "04:05.0"}).With().Timestamp().Logger()
		zerolog.TimeFieldFormat = time.RFC3339Nano
	}
	if err := run(cfg, strings.Split(*names, ",")); err != nil {
		fmt.Fprintln(os.Stderr, "failover:", err)
		os.Exit(1)
	}
}

func run(cfg config, names []string) error {
	if i := slices.IndexFunc(names, func(name string) bool { return faults[name] == nil }); i >= 0 {
		return fmt.Errorf("-faults names %q: use lame-duck, sigterm or kill", names[i])
	}
	if cfg.rate < writesPerSecond {
		return fmt.Errorf("-rate must be at least %d, not %d", writesPerSecond, cfg.rate)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	dir, err := disk.MakeFolder()
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	s, err := start(ctx, dir, cfg)
	if err != nil {
		return err
	}
	defer s.close()
	const row = "%-10s %-10s %10v %7v %7v %7v %7v %9v %9v\n"
	fmt.Printf(row, "fault", "events of", "election_s", "events", "p50_s", "p99_s", "max_s", "repeated", "overlaps")
	seconds := func(d time.Duration) string { return fmt.Sprintf("%.2f", d.Seconds()) }
	for _, name := range names {
		results, err := s.measure(ctx, faults[name])
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		for _, r := range results {
			election := "-"
			if r.election > 0 {
				election = seconds(r.election)
			}
			fmt.Printf(row, name, r.consumer, election, len(r.waits), seconds(r.wait(0.5)), seconds(r.wait(0.99)), seconds(r.wait(1)), r.repeated, r.overlaps)
		}
	}
	return nil
}
