package dev

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin"
	"jetmesh/cmd/jetmesh/internal/serve"
	"jetmesh/examples/platform/backoffice"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A branch is a further service of the demo, with its own outbox, relay and admin server. That server has no address:
// dev's own admin server reaches it over NATS.
type branch struct {
	name     string
	store    backoffice.Store
	handlers *mesh.Mesh
	relay    *outbox.Relay
	admin    *admin.Admin
}

// addBranch builds a branch without starting it. In the private Postgres the branch gets a database. On the user's
// server, dev stays within the given database, and the branch gets a schema.
func (d *dev) addBranch(ctx context.Context, name string, handlers func(backoffice.Store) []mesh.Subscription) error {
	s := d.Settings
	if d.postgres == nil {
		s.Schema += "_" + name
	} else {
		if err := d.createDatabase(ctx, name); err != nil {
			return fmt.Errorf("create the demo's database %s: %w", name, err)
		}
		s.DatabaseURL = d.postgres.URL(name)
	}
	pool, err := s.Pool(ctx, 8)
	if err != nil {
		return err
	}
	d.onStop(func() error { pool.Close(); return nil })
	b := &branch{name: name, store: backoffice.Store{DB: pool, Schema: outbox.Schema(s.Schema)}}
	if err := migrate(ctx, pool, b.store.Schema); err != nil {
		return err
	}
	b.relay, _, err = serve.NewRelay(ctx, &s, pool, d.relayConn, mesh.Topology{}, outbox.RelayConfig{}, d.log)
	if err != nil {
		return err
	}
	if b.handlers, err = mesh.New(d.handlerConn, mesh.Config{Prefix: d.Prefix, Logger: d.log}); err != nil {
		return err
	}
	for _, sub := range handlers(b.store) {
		b.handlers.Handle(sub)
	}
	d.branches = append(d.branches, b)
	return nil
}

// createDatabase creates a database in the private Postgres, unless an earlier start did.
func (d *dev) createDatabase(ctx context.Context, name string) error {
	var exists bool
	err := d.pool.QueryRow(ctx, `select exists (select from pg_database where datname = $1)`, name).Scan(&exists)
	if err == nil && !exists {
		_, err = d.pool.Exec(ctx, `create database `+pgx.Identifier{name}.Sanitize())
	}
	return err
}

// addBranchAdmins gives each branch an admin server with the settings of dev's own.
func (d *dev) addBranchAdmins(cfg admin.Config) (err error) {
	for _, b := range d.branches {
		cfg.OutboxName, cfg.DB, cfg.Schema, cfg.Gatherer, cfg.ConsoleURL = b.name, b.store.DB, b.store.Schema, nil, ""
		if cfg.Mesh, err = mesh.New(d.adminConn, mesh.Config{Prefix: d.Prefix, Logger: d.log}); err != nil {
			return err
		}
		if b.admin, err = admin.New(cfg); err != nil {
			return d.Explain(err)
		}
	}
	return nil
}
