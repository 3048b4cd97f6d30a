// Package demo lets the platform live. Customers order, pay late or never, send goods back, write and report articles; clerks work on
// what they left; partners and a mail server are away for a while; an operator mends what failed. `jetmesh dev --demo` runs it.
//
//	customers.go  what customers do, a given number of actions a second
//	staff.go      what follows from it: reviews, refunds, commands at fixed times
//	world.go      other companies: payment providers, a mail server, partners with webhooks, a carrier
//	services.go   services beside the platform: mail, search, accounting
//	script.go     what goes wrong, and the operator
package demo

import (
	"cmp"
	"context"
	crand "crypto/rand"
	_ "embed"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"

	"jetmesh/examples/checkout/cards"
	"jetmesh/examples/checkout/shipping"
	"jetmesh/examples/checkout/shop"
	"jetmesh/examples/checkout/stock"
	"jetmesh/examples/partner/inbox"
	"jetmesh/examples/platform"
	"jetmesh/examples/platform/books"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

//go:embed tables.sql
var tables string

//go:embed faults.sql
var faults string

// Config of a demo. DB has an outbox in the default schema.
type Config struct {
	DB   *pgxpool.Pool
	Mesh *mesh.Mesh // of a process that handles events
	Rate float64    // customers' actions a second
	Seed uint64     // of what customers choose; how it meets with what others do depends on time
	// Say tells in a sentence what is going on, and which command of jetmesh shows or did it; "" if none does.
	Say func(sentence, command string)
	// Operate runs a command of jetmesh as an operator types it, and returns its answer. Without it there is no operator.
	Operate func(ctx context.Context, args ...string) (string, error)
	// Beat is the unit of the script and of all backoffs; default 1 s.
	Beat   time.Duration
	Logger zerolog.Logger
}

// A Demo is a platform with everybody around it.
type Demo struct {
	*platform.Platform
	cfg      Config
	commands command.Commands
	world    *world
	run      string // makes numbers differ from those of earlier runs
	numbers  atomic.Int64
	actions  atomic.Int64
}

// Prepare creates all tables that are missing.
func Prepare(ctx context.Context, db *pgxpool.Pool) error {
	// "if not exists" alone does not keep two processes from creating the same.
	lock, err := db.Begin(ctx)
	if err != nil {
		return err
	}
	defer lock.Rollback(context.WithoutCancel(ctx))
	if _, err := lock.Exec(ctx, `select pg_advisory_xact_lock(hashtextextended('demo.prepare', 0))`); err != nil {
		return err
	}
	if err := platform.Prepare(ctx, db); err != nil {
		return err
	}
	if _, err := db.Exec(ctx, tables+books.Tables); err != nil {
		return fmt.Errorf("demo: create tables: %w", err)
	}
	return errors.Join(inbox.Prepare(ctx, db), shop.Prepare(ctx, db), stock.Prepare(ctx, db), cards.Prepare(ctx, db), shipping.Prepare(ctx, db))
}

// New calls [Prepare] and opens the doors of the companies around, on addresses of this machine alone.
func New(ctx context.Context, cfg Config) (*Demo, error) {
	cfg.Beat = cmp.Or(cfg.Beat, time.Second)
	if err := Prepare(ctx, cfg.DB); err != nil {
		return nil, err
	}
	d := &Demo{Platform: platform.New(cfg.DB), cfg: cfg, commands: command.Commands{Mesh: cfg.Mesh}, run: strings.ToLower(crand.Text()[:6])}
	var err error
	if d.world, err = newWorld(ctx, cfg); err != nil {
		return nil, err
	}
	d.Mall.PaymentWindow = 20 * cfg.Beat
	d.Cashier.Secrets, d.Cashier.Query = secrets, d.world.query
	books.Keep(d.Platform)
	return d, d.supply(ctx)
}

// Check is [books.Check], and looks at the sagas too.
func Check(ctx context.Context, db *pgxpool.Pool) (books.Report, error) {
	return books.Check(ctx, db, faults)
}

// Close closes the doors.
func (d *Demo) Close() error { return d.world.close() }

// Actions is how many things customers did so far.
func (d *Demo) Actions() int64 { return d.actions.Load() }

// Handle runs the handlers of all events and commands until ctx ends.
func (d *Demo) Handle(ctx context.Context) error {
	quick := mesh.Backoff{Base: d.cfg.Beat, Cap: 4 * d.cfg.Beat}
	for _, sub := range append(d.services(), d.timetable()...) {
		sub.Backoff = quick
		d.cfg.Mesh.Handle(sub)
	}
	commands := command.ExecutorConfig{Backoff: quick, Logger: d.cfg.Logger}
	search := command.NewExecutor(d.cfg.Mesh, commands)
	search.Handle(d.rebuild())
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return d.world.shop.Run(ctx) })
	g.Go(func() error { return search.Run(ctx) })
	g.Go(func() error {
		return d.Platform.Run(ctx, d.cfg.Mesh, platform.Settings{Backoff: quick, Commands: commands})
	})
	return g.Wait()
}

// Live lets everybody act until ctx ends. What has begun is finished.
func (d *Demo) Live(ctx context.Context) error {
	var g errgroup.Group
	if d.cfg.Rate > 0 {
		var customers errgroup.Group
		customers.SetLimit(64) // a slow service holds up those who wait for it, and at last everybody
		g.Go(func() error {
			d.every(ctx, time.Duration(float64(time.Second)/d.cfg.Rate), func() {
				n := d.actions.Add(1) - 1
				customers.Go(func() error {
					d.try(ctx, func(ctx context.Context) error { return d.act(ctx, n, rand.New(rand.NewPCG(d.cfg.Seed, uint64(n)))) })
					return nil
				})
			})
			return customers.Wait()
		})
		clerks := d.clerks(rand.New(rand.NewPCG(d.cfg.Seed, math.MaxUint64)))
		g.Go(func() error {
			d.every(ctx, 2*d.cfg.Beat, func() { d.try(ctx, clerks) })
			return nil
		})
	}
	if d.cfg.Operate != nil {
		g.Go(func() error { return d.play(ctx) })
	}
	return g.Wait()
}

// every calls do at an interval until ctx ends.
func (d *Demo) every(ctx context.Context, interval time.Duration, do func()) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			do()
		}
	}
}

// try does something that is not cut off by the end of ctx. Servers may be away: what fails is logged, and its author rests for a second.
func (d *Demo) try(ctx context.Context, do func(context.Context) error) {
	acting, cancel := context.WithTimeout(context.WithoutCancel(ctx), 20*time.Second)
	defer cancel()
	if err := do(acting); err != nil {
		d.cfg.Logger.Warn().Err(err).Msg("demo: something could not be done")
		rest(ctx, time.Second)
	}
}

// rest reports whether ctx goes on.
func rest(ctx context.Context, t time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(t):
		return true
	}
}

// number names something new.
func (d *Demo) number(kind string) string {
	return fmt.Sprintf("%s-%s-%d", kind, d.run, d.numbers.Add(1))
}

// but leaves out errors that are part of life.
func but(err error, expected ...error) error {
	for _, e := range expected {
		if errors.Is(err, e) {
			return nil
		}
	}
	return err
}

func pick[T any](r *rand.Rand, all []T) T { return all[r.IntN(len(all))] }
