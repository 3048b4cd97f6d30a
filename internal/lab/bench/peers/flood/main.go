package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/bench/peers/rig"
)

// A scenario is one kind of flood, with its results. Scripts read the JSON keys.
type scenario struct {
	Name   string `json:"name"`
	Title  string `json:"title"`
	Events int    `json:"events"`
	Fair   result `json:"fair"`
	Plain  result `json:"plain,omitzero"`
	Alone  result `json:"alone,omitzero"` // in place of Plain if tenants hang: in turn, without them

	tenants                                  int // that share the flood; default 1
	published, twoOutboxes, batches, ordered bool
	webhooks                                 bool

	hanging, hangingEvents int // tenants whose calls hang, and the events that they have together
	transactional          bool
	sharesPool             bool // see pool.go
	slowEvents             int  // of each subscriber with slow calls

	length, roundTrip, timeout time.Duration
}

var scenarios = slices.Concat([]scenario{
	{Name: "written", Title: "`Write`"},
	{Name: "published", Title: "`Publish`", published: true},
	{Name: "outboxes", Title: "Two outboxes", twoOutboxes: true},
	{Name: "batches", Title: "`HandleBatch`", batches: true},
	{Name: "ordered", Title: "Ordered", ordered: true},
	{Name: "hundred", Title: "100 tenants", tenants: 100},
	{Name: "many", Title: "10,000 tenants", tenants: 10_000},
	{Name: "webhooks", Title: "Webhooks", webhooks: true},
}, hangingScenarios(), poolScenarios)

func hangingScenarios() (list []scenario) {
	for _, kind := range []scenario{
		{},
		{Name: "-ordered", Title: ", ordered", ordered: true},
		{Name: "-tx", Title: ", transactional", transactional: true},
		{Name: "-ordered-tx", Title: ", ordered, transactional", ordered: true, transactional: true},
	} {
		for _, s := range []scenario{
			{Name: "hang", Title: "One tenant, 100 events", hanging: 1, hangingEvents: 100},
			{Name: "hang-many", Title: "One tenant, 10,000 events", hanging: 1, hangingEvents: 10_000},
			{Name: "hang-five", Title: "Five tenants, 10,000 events", hanging: 5, hangingEvents: 10_000},
		} {
			s.Name += kind.Name
			s.Title += kind.Title
			s.ordered = kind.ordered
			s.transactional = kind.transactional
			list = append(list, s)
		}
	}
	return list
}

func main() {
	natsd.MaybeChildMain()
	events := flag.Int("events", 100_000, "events in the flood")
	length := flag.Duration("length", 10*time.Second, "how long the quiet tenants write")
	roundTrip := flag.Duration("round-trip", 0, "delay that a proxy adds to each round trip to NATS")
	timeout := flag.Duration("timeout", 5*time.Second, "the Timeout of hanging calls")
	only := flag.String("only", "", "some of written, published, outboxes, batches, ordered, hundred, many, webhooks, "+
		"and of hang, hang-many, hang-five, each also with -ordered, -tx or -ordered-tx; hanging is all of the latter; also pool-hang, pool-slow")
	output := flag.String("o", "table", "table or json")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	list, err := choose(*only)
	if *events < 1 || *length < time.Second || flag.NArg() > 0 || *output != "table" && *output != "json" {
		err = errors.New("give a positive -events, a -length of at least 1s, -o table or json, and no arguments")
	}
	for i := range list {
		list[i].Events = *events
		list[i].length = *length
		list[i].roundTrip = *roundTrip
		list[i].timeout = *timeout
	}
	if err == nil {
		err = rig.Use(ctx, func(on rig.Rig) error { return measureAll(ctx, list, on) })
	}
	if err == nil {
		err = write(list, *output)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "flood:", err)
		os.Exit(1)
	}
}

func choose(names string) (list []scenario, _ error) {
	if names == "" {
		return scenarios, nil
	}
	for name := range strings.SplitSeq(names, ",") {
		if name == "hanging" {
			list = append(list, hangingScenarios()...)
			continue
		}
		i := slices.IndexFunc(scenarios, func(s scenario) bool { return s.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("-only has the unknown case %q: see -help", name)
		}
		list = append(list, scenarios[i])
	}
	return list, nil
}

func write(list []scenario, format string) error {
	if format == "json" {
		return json.NewEncoder(os.Stdout).Encode(list)
	}
	out := tabwriter.NewWriter(os.Stdout, 0, 8, 2, ' ', 0)
	fmt.Fprintln(out, "case\tin turn: p50 / p99, s\tin plain order, or alone\tflood/s in turn\tin plain order, or alone\tratio")
	for _, s := range list {
		other := cmp.Or(s.Plain, s.Alone)
		fmt.Fprintf(out, "%s\t%s\t%s\t%.0f\t%.0f\t%.2f\n", s.Name, s.Fair, other, s.Fair.Rate, other.Rate, s.Fair.Rate/other.Rate)
	}
	return out.Flush()
}
