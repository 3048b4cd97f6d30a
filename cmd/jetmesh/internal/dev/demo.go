package dev

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/examples/platform/backoffice"
	"jetmesh/examples/platform/demo"
	"jetmesh/examples/platform/gifts"
	"jetmesh/mesh"
)

// platformDemo is the example of --demo: a shop and a community platform with simulated customers, partners and an
// operator.
type platformDemo struct {
	*demo.Demo
	db *pgxpool.Pool
}

func newPlatformDemo(ctx context.Context, d *dev) (example, error) {
	say := func(sentence, command string) {
		text := time.Now().Format(time.TimeOnly) + "  " + sentence + "\n"
		if command != "" {
			text += "          " + d.jetmesh(command) + "\n"
		}
		io.WriteString(d.screen, text)
	}
	world, err := demo.New(ctx, demo.Config{DB: d.pool, Mesh: d.exampleMesh, Rate: d.rate, Seed: d.seed, Say: say, Operate: d.runCommand, Logger: d.exampleLog})
	if err != nil {
		return nil, err
	}
	d.onStop(world.Close)
	for _, sub := range gifts.Subscriptions(d.pool) {
		d.exampleMesh.Handle(sub)
	}
	if err := d.addDemoBranch(ctx, "billing", backoffice.Billing); err != nil {
		return nil, err
	}
	if err := d.addDemoBranch(ctx, "logistics", backoffice.Logistics); err != nil {
		return nil, err
	}
	return platformDemo{world, d.pool}, nil
}

// addDemoBranch gives a service of the demo a database in the private Postgres. On the user's server, the demo stays
// within the given database, and the service gets a schema.
func (d *dev) addDemoBranch(ctx context.Context, name string, handlers func(backoffice.Store) []mesh.Subscription) (err error) {
	s := d.Settings
	if d.postgres == nil {
		s.Schema += "_" + name
	} else if s.DatabaseURL, err = d.createDatabase(ctx, name); err != nil {
		return err
	}
	b, err := d.addBranch(ctx, name, s)
	if err != nil {
		return err
	}
	if b.handlers, err = mesh.New(d.handlerConn, mesh.Config{Prefix: d.Prefix, Service: name, Logger: d.exampleLog}); err != nil {
		return err
	}
	for _, sub := range handlers(backoffice.Store{DB: b.pool, Schema: b.schema}) {
		b.handlers.Handle(sub)
	}
	return nil
}

// runCommand runs a jetmesh command for the demo's operator. It uses a child process, because cobra keeps global state
// for every command line that it parses.
func (d *dev) runCommand(ctx context.Context, args ...string) (string, error) {
	program, err := os.Executable()
	if err != nil {
		return "", err
	}
	var out, failure bytes.Buffer
	cmd := exec.CommandContext(ctx, program, append(args, "--admin-url", "http://"+d.adminListener.Addr().String())...)
	cmd.Stdout = &out
	cmd.Stderr = &failure
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("jetmesh %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(failure.String()))
	}
	return out.String(), nil
}

func (p platformDemo) consumer() string { return "mall-order-status" }

func (p platformDemo) runHandlers(ctx context.Context) error { return p.Handle(ctx) }

func (p platformDemo) generateLoad(ctx context.Context) error { return p.Live(ctx) }

func (p platformDemo) activity() int64 { return p.Actions() }

func (p platformDemo) statusLine(_ context.Context, f statusCounts) (string, error) {
	return fmt.Sprintf("customer actions %d  sent %d  %s", p.Actions(), f.published, f.backlog()), nil
}

// check prints whether the handlers' effects match the platform's tables.
func (p platformDemo) check(ctx context.Context, w io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	report, err := demo.Check(ctx, p.db)
	if err != nil {
		return err
	}
	report.Print(w)
	return report.Err()
}

// demoTour names five things that stay visible once the demo has shown them.
var demoTour = []struct{ what, command string }{
	{"the worst problems", "overview"},
	{"mail that failed", "dead ls"},
	{"why events wait", "events ls --status waiting"},
	{"a saga left half done", "sagas ls --outcome dead"},
	{"a partner that closed", "webhooks ls"},
}

func printDemoTour(w io.Writer, jetmesh func(args string) string) {
	fmt.Fprintf(w, "Next: watch a shop and a community platform in the console. Within two minutes you can also see:\n\n")
	for _, stop := range demoTour {
		fmt.Fprintf(w, "  %-21s  %s\n", stop.what, jetmesh(stop.command))
	}
}

// printDemo lists the demo's states, and the command that shows each.
func printDemo(w io.Writer, jetmesh func(args string) string) {
	fmt.Fprintf(w, "A shop and a community platform run on this mesh. Billing and logistics have outboxes of their own.\n"+
		"Within two minutes it shows:\n\n")
	const column, width = 44, 100
	for _, s := range demo.States {
		command := jetmesh(s.Command)
		line := fmt.Sprintf("  %-*s  %s", column, s.What, command)
		if len(s.What) > column || len(line) > width {
			line = fmt.Sprintf("  %s\n%*s", s.What, min(column+4+len(command), width), command)
		}
		fmt.Fprintln(w, line)
	}
	fmt.Fprintln(w)
}
