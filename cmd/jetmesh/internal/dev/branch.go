package dev

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/admin"
	"jetmesh/cmd/jetmesh/internal/serve"
	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/retry"
	"jetmesh/internal/roles"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
)

// A branch is a further outbox, with its own relays and admin server. That server has no address: dev's own admin
// server reaches it over NATS.
type branch struct {
	name      string
	pool      *pgxpool.Pool
	schema    outbox.Schema
	handlers  *mesh.Mesh // nil unless it belongs to the demo
	relay     *outbox.Relay
	sagaRelay *saga.Relay
	admin     *admin.Admin
}

// maxDatabases bounds the connections to Postgres.
const maxDatabases = 10

var databaseName = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,39}$`)

func (d *dev) checkDatabases() error {
	if len(d.databases) > maxDatabases {
		return fmt.Errorf("give at most %d", maxDatabases)
	}
	for i, name := range d.databases {
		name = strings.TrimSpace(name)
		d.databases[i] = name
		switch {
		case !databaseName.MatchString(name):
			return fmt.Errorf("%q must be up to 40 small letters, digits, _ and -, and begin with a letter", settings.Shorten(name))
		case slices.Contains(d.databases[:i], name):
			return fmt.Errorf("%s is given twice", name)
		case slices.Contains([]string{"postgres", "template0", "template1"}, name):
			return fmt.Errorf("%s belongs to Postgres: choose another name", name)
		case d.demo && slices.Contains([]string{"shop", "billing", "logistics"}, name):
			return fmt.Errorf("%s belongs to the demo: choose another name, or leave out --demo", name)
		}
	}
	return nil
}

// addDatabases builds a branch for each name of --databases, and writes its variables.
func (d *dev) addDatabases(ctx context.Context) (err error) {
	for _, name := range d.databases {
		s := d.Settings
		if s.DatabaseURL, err = d.createDatabase(ctx, name); err != nil {
			return err
		}
		if _, err := d.addBranch(ctx, name, s); err != nil {
			return fmt.Errorf("database %s: %w", name, err)
		}
		// Editors and dotenv libraries read these lines too; some of them would not take "export".
		text := fmt.Sprintf("JETMESH_DATABASE_URL=%s\nJETMESH_NATS_URL=%s\n", shellWord(s.DatabaseURL), shellWord(d.roleURL(mesh.RoleHandler)))
		for setting, value := range map[string]string{"schema": d.Schema, "prefix": d.Prefix} {
			if d.Origins[setting] != "" {
				text += settings.VariableOf(setting) + "=" + shellWord(value) + "\n"
			}
		}
		if err := os.WriteFile(d.variablesFile(name), []byte(text), 0o600); err != nil {
			return fmt.Errorf("save the variables of %s: %w", name, err)
		}
	}
	return nil
}

func (d *dev) variablesFile(database string) string { return filepath.Join(d.dataDir, database+".env") }

// addBranch migrates the outbox that s names, and builds its branch without starting it.
func (d *dev) addBranch(ctx context.Context, name string, s settings.Settings) (*branch, error) {
	pool, err := s.Pool(ctx, 8)
	if err != nil {
		return nil, err
	}
	d.onStop(func() error { pool.Close(); return nil })
	b := &branch{name: name, pool: pool, schema: outbox.Schema(s.Schema)}
	if err := migrate(ctx, pool, b.schema); err != nil {
		return nil, err
	}
	if b.relay, _, err = serve.NewRelay(ctx, &s, pool, d.relayConn, mesh.Topology{}, outbox.RelayConfig{}, d.log); err != nil {
		return nil, err
	}
	b.sagaRelay, err = saga.NewRelay(saga.RelayConfig{Pool: pool, Schema: b.schema, OrphanAfter: roles.OrphanAfter, Logger: d.log})
	d.branches = append(d.branches, b)
	return b, err
}

// createDatabase creates a database beside dev's own, unless it exists, and returns its URL.
func (d *dev) createDatabase(ctx context.Context, name string) (string, error) {
	u, err := url.Parse(d.DatabaseURL)
	if err != nil || !strings.HasPrefix(u.Scheme, "postgres") || u.Query().Has("dbname") {
		return "", settings.NewUsageError(errors.New("with --databases, --database-url must have the form postgres://USER@HOST/DATABASE"))
	}
	if name == d.pool.Config().ConnConfig.Database {
		return "", settings.NewUsageError(fmt.Errorf("--databases: %s is the database of --database-url, which dev relays anyway", name))
	}
	var exists bool
	err = d.pool.QueryRow(ctx, `select exists (select from pg_database where datname = $1)`, name).Scan(&exists)
	if err == nil && !exists {
		_, err = d.pool.Exec(ctx, `create database `+pgx.Identifier{name}.Sanitize())
	}
	if err != nil {
		return "", fmt.Errorf("create the database %s: %w", name, err)
	}
	u.Path = "/" + name
	u.RawPath = ""
	return u.String(), nil
}

// addBranchAdmins gives each branch an admin server with the settings of dev's own.
func (d *dev) addBranchAdmins(ctx context.Context, cfg admin.Config) (err error) {
	for _, b := range d.branches {
		cfg.OutboxName = b.name
		cfg.DB = b.pool
		cfg.Schema = b.schema
		cfg.Gatherer = nil
		cfg.ConsoleURL = ""
		if cfg.Mesh, err = mesh.New(d.adminConn, mesh.Config{Prefix: d.Prefix, Logger: d.log}); err != nil {
			return err
		}
		if b.admin, err = newAdmin(ctx, cfg); err != nil {
			return d.Explain(err)
		}
	}
	return nil
}

// outlastingDrops returns a function that runs a relay, and starts it again after its database or schema was dropped
// and created again.
func (b *branch) outlastingDrops(run func(context.Context) error, log zerolog.Logger) func(context.Context) error {
	return func(ctx context.Context) error {
		for ctx.Err() == nil {
			err := run(ctx)
			if !errors.As(err, new(*store.SchemaError)) && anydriver.SQLState(err) != pgerrcode.UndefinedTable {
				return err
			}
			b.awaitSchema(ctx, log)
		}
		return nil
	}
}

// awaitSchema waits until relays can use the database. It does not migrate, because the user may be loading a dump.
func (b *branch) awaitSchema(ctx context.Context, log zerolog.Logger) {
	var logged string
	for range retry.Every(ctx, time.Second) {
		err := b.pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error { return b.schema.ValidateMigrations(ctx, conn.Conn()) })
		if err == nil {
			err = b.schema.RefuseCopy(ctx, b.pool)
		}
		if err == nil || ctx.Err() != nil {
			return
		}
		if err.Error() != logged {
			logged = err.Error()
			log.Warn().Err(err).Str("database", b.pool.Config().ConnConfig.Database).Msg("a database has lost its outbox, so its relays wait; a restart of dev migrates it")
		}
	}
}
