package main

import (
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
)

// A scenario is one kind of flood, with its results. Scripts read the JSON keys.
type scenario struct {
	Name   string `json:"name"`
	Title  string `json:"title"`
	Events int    `json:"events"`
	Fair   result `json:"fair"`
	Plain  result `json:"plain"`

	tenants                                  int // that share the flood; default 1
	published, twoOutboxes, batches, ordered bool
	webhooks, queues                         bool

	length, roundTrip time.Duration
}

var scenarios = []scenario{
	{Name: "written", Title: "`Write`"},
	{Name: "published", Title: "`Publish`", published: true},
	{Name: "outboxes", Title: "Two outboxes", twoOutboxes: true},
	{Name: "batches", Title: "`HandleBatch`", batches: true},
	{Name: "ordered", Title: "`Ordered`", ordered: true},
	{Name: "hundred", Title: "100 tenants", tenants: 100},
	{Name: "many", Title: "10,000 tenants", tenants: 10_000},
	{Name: "webhooks", Title: "Webhooks", webhooks: true},
	{Name: "queues", Title: "Webhooks with queues", webhooks: true, queues: true},
}

func main() {
	natsd.MaybeChildMain()
	events := flag.Int("events", 100_000, "events in the flood")
	length := flag.Duration("length", 10*time.Second, "how long the quiet tenants write")
	roundTrip := flag.Duration("round-trip", 0, "delay that a proxy adds to each round trip to NATS")
	only := flag.String("only", "", "some of written, published, outboxes, batches, ordered, hundred, many, webhooks, queues")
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
	}
	if err == nil {
		err = measureAll(ctx, list)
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
	fmt.Fprintln(out, "case\tin turn: p50 / p99, s\tin plain order\tflood/s in turn\tin plain order\tratio")
	for _, s := range list {
		fmt.Fprintf(out, "%s\t%s\t%s\t%.0f\t%.0f\t%.2f\n", s.Name, s.Fair, s.Plain, s.Fair.Rate, s.Plain.Rate, s.Fair.Rate/s.Plain.Rate)
	}
	return out.Flush()
}
