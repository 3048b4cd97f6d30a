//go:build unix

package main

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"

	"jetmesh/examples/platform/demo"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// platform is the reference application: its handlers and a relay, or its customers.
type platform struct {
	name  string
	setup setup
	pool  *pgxpool.Pool
	log   zerolog.Logger
}

func (p *platform) run(ctx context.Context, customers bool, rate float64) error {
	nc, err := connect(p.log)
	if err != nil {
		return err
	}
	defer nc.Close()
	m, err := mesh.New(nc, mesh.Config{Defaults: p.setup.defaults, Instance: p.name, DrainTimeout: 10 * time.Second, Logger: p.log})
	if err != nil {
		return err
	}
	d, err := demo.New(ctx, demo.Config{DB: p.pool, Mesh: m, Rate: rate, Seed: rand.Uint64(), Beat: 500 * time.Millisecond, Logger: p.log})
	if err != nil {
		return err
	}
	defer d.Close()
	if customers {
		return d.Live(ctx)
	}
	relay, err := outbox.NewRelay(p.pool, m, outbox.RelayConfig{ClaimTimeout: 30 * time.Second, Logger: p.log})
	if err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return relay.Run(ctx) })
	g.Go(func() error { return d.Handle(ctx) })
	return g.Wait()
}
