//go:build unix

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

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/drill"
)

func main() {
	natsd.MaybeChildMain()
	var cfg drill.Config
	flag.DurationVar(&cfg.Duration, "duration", 20*time.Minute, "how long faults are injected; settling takes extra time")
	flag.Uint64Var(&cfg.Seed, "seed", 1, "random seed of the fault plan")
	flag.Float64Var(&cfg.Rate, "rate", drill.DefaultRate, "events a second")
	flag.BoolVar(&cfg.Keep, "keep", false, "keep logs, journals and databases also when everything is clean")
	flag.BoolVar(&cfg.Stalls, "stalls", true, "cause stalls at the end, which doctor must name")
	flag.BoolVar(&cfg.Verbose, "v", false, "say each fault as it begins")
	flag.IntVar(&cfg.Cluster, "cluster", 1, "NATS servers: 1, or 3 that form a cluster")
	only := flag.String("only", "", fmt.Sprintf("kinds of faults, of %v, with a cluster of %v", drill.Kinds(1), drill.Kinds(3)))
	without := flag.String("without", "", "kinds of faults to leave out")
	ignore := flag.String("ignore", "", "rules of the oracle whose findings do not count, such as order,once")
	plan := flag.Bool("plan", false, "print the plan and do nothing")
	flag.Parse()
	cfg.Ignore = strings.Split(*ignore, ",")
	os.Exit(run(cfg, *only, *without, *plan))
}

func run(cfg drill.Config, only, without string, plan bool) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	kinds, err := drill.ParseKinds(only, cfg.Cluster)
	leave, errLeave := drill.ParseKinds(without, cfg.Cluster)
	if err != nil || errLeave != nil {
		fmt.Fprintln(os.Stderr, "soak:", err, errLeave)
		return 2
	}
	if len(kinds) == 0 {
		kinds = drill.Kinds(cfg.Cluster)
	}
	cfg.Kinds = slices.DeleteFunc(kinds, func(k drill.Kind) bool { return slices.Contains(leave, k) })
	if plan {
		for _, f := range drill.Plan(cfg.Seed, cfg.Duration, cfg.Cluster, cfg.Kinds...) {
			fmt.Println(f)
		}
		return 0
	}
	cfg.Progress = os.Stderr
	fmt.Printf("soak: seed %d, %s of faults\n", cfg.Seed, cfg.Duration)
	report, err := drill.Run(ctx, cfg)
	if err != nil {
		fmt.Fprintln(os.Stderr, "soak:", err)
		return 1
	}
	report.Write(os.Stdout)
	if !report.Clean() {
		return 1
	}
	return 0
}
