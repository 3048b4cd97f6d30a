package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/bench/peers/rig"
)

// A bench runs the cases, and keeps each figure of each run under its name. Scripts read these names.
type bench struct {
	rig.Rig
	events, held int
	backwards    bool // every second round is, so that a drift of the machine's speed favours nobody
	figures      map[string][]float64
}

func (b *bench) note(name string, value float64) {
	fmt.Fprintf(os.Stderr, "order: %s: %.4g\n", name, value)
	b.figures[name] = append(b.figures[name], value)
}

var cases = map[string]func(*bench, context.Context) error{
	"hot": (*bench).hot, "single": (*bench).single, "processes": (*bench).processes, "held": (*bench).behindExhausted,
}

func main() {
	natsd.MaybeChildMain()
	b := &bench{figures: map[string][]float64{}}
	flag.IntVar(&b.events, "events", 20_000, "events in a backlog; a tenth of them for transactional and for slow handlers")
	flag.IntVar(&b.held, "held", 1_000_000, "events behind exhausted ones")
	runs := flag.Int("runs", 3, "how often each case runs; held runs once")
	only := flag.String("only", "hot,single,processes,held", "the cases")
	output := flag.String("o", "table", "table or json")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	names := strings.Split(*only, ",")
	var err error
	switch {
	case slices.ContainsFunc(names, func(name string) bool { return cases[name] == nil }):
		err = fmt.Errorf("-only has an unknown case in %q: see -help", *only)
	case min(b.events, b.held) < heldAggregates || *runs < 1 || flag.NArg() > 0 || *output != "table" && *output != "json":
		err = errors.New("give -events and -held of at least 1000, a positive -runs, -o table or json, and no arguments")
	default:
		err = rig.Use(ctx, func(on rig.Rig) error {
			b.Rig = on
			return b.runAll(ctx, names, *runs)
		})
	}
	if err == nil {
		err = b.write(*output)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "order:", err)
		os.Exit(1)
	}
}

func (b *bench) runAll(ctx context.Context, names []string, runs int) error {
	b.note("backlog_events", float64(b.events))
	for _, name := range names {
		for round := 0; round < runs && (round == 0 || name != "held"); round++ {
			b.backwards = round%2 == 1
			if err := cases[name](b, ctx); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return nil
}

func (b *bench) write(format string) error {
	if format == "json" {
		return json.NewEncoder(os.Stdout).Encode(b.figures)
	}
	for _, name := range slices.Sorted(maps.Keys(b.figures)) {
		fmt.Printf("%-28s %.5g\n", name, b.figures[name])
	}
	return nil
}
