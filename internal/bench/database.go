package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/devserver/postgres"
)

// Durability holds the Postgres settings that make a commit wait for the disk.
type Durability struct {
	Fsync             string `json:"fsync" about:"Postgres setting"`
	SynchronousCommit string `json:"synchronous_commit" about:"Postgres setting"`
	FullPageWrites    string `json:"full_page_writes" about:"Postgres setting"`
}

func (d Durability) check() error {
	if slices.Contains([]string{d.Fsync, d.SynchronousCommit, d.FullPageWrites}, "off") {
		return fmt.Errorf("this Postgres is not durable (fsync %s, synchronous_commit %s, full_page_writes %s): all three must be on for figures that mean something",
			d.Fsync, d.SynchronousCommit, d.FullPageWrites)
	}
	return nil
}

// startPostgres makes a database for the run, on the given server or on a private one.
func (b *bench) startPostgres(ctx context.Context, dir string) error {
	server, whose := b.DatabaseURL, "the given server"
	if server == "" {
		settings := map[string]string{}
		if b.SharedBuffers > 0 {
			settings["shared_buffers"] = fmt.Sprintf("%dMB", b.SharedBuffers)
		}
		private, err := postgres.Start(ctx, postgres.Config{Dir: dir, Durable: true, Settings: settings})
		if err != nil {
			return err
		}
		b.closers = append(b.closers, private.Stop)
		b.postgresDone = private.Done()
		b.postgresPid = private.Pid()
		server = private.URL("postgres")
		whose = "a private server"
	}
	name := "jetmesh_bench_" + strings.ToLower(rand.Text()[:8])
	b.databaseName = name
	var err error
	if b.databaseURL, err = withDatabase(server, name); err != nil {
		return err
	}
	if err := execute(ctx, server, "create database "+name); err != nil {
		return err
	}
	b.closers = append(b.closers, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		return execute(ctx, server, "drop database "+name+" with (force)")
	})

	if b.pool, err = b.openPool(ctx, b.databaseURL); err != nil {
		return err
	}

	found, d := &b.result, &b.result.Durability
	const settings = `select current_setting('server_version'), current_setting('shared_buffers'),
		current_setting('fsync'), current_setting('synchronous_commit'), current_setting('full_page_writes')`
	if err := b.pool.QueryRow(ctx, settings).Scan(&found.PostgresVersion, &found.SharedBuffers, &d.Fsync, &d.SynchronousCommit, &d.FullPageWrites); err != nil {
		return fmt.Errorf("read Postgres's settings: %w", err)
	}
	found.PostgresVersion, _, _ = strings.Cut(found.PostgresVersion, " ") // drop the distribution's suffix
	b.logf("Postgres %s, %s: fsync %s, synchronous_commit %s, full_page_writes %s",
		found.PostgresVersion, whose, d.Fsync, d.SynchronousCommit, d.FullPageWrites)
	return d.check()
}

// openPool opens a pool that is closed when the run ends.
func (b *bench) openPool(ctx context.Context, url string) (*pgxpool.Pool, error) {
	cfg, err := pgxpool.ParseConfig(url)
	if err != nil {
		return nil, errUnreadableURL
	}
	cfg.MaxConns = insertConnections + 4
	pool, err := pgxpool.NewWithConfig(ctx, cfg)
	if err != nil {
		return nil, fmt.Errorf("connect to Postgres: %w", err)
	}
	b.closeAtEnd(pool.Close)
	return pool, nil
}

// errUnreadableURL hides the parser's error: it may hold a password.
var errUnreadableURL = errors.New("the database URL cannot be parsed")

// withDatabase changes the database in a Postgres URL or keyword/value string.
func withDatabase(server, name string) (string, error) {
	if !strings.HasPrefix(server, "postgres://") && !strings.HasPrefix(server, "postgresql://") {
		return server + " dbname=" + name, nil // the last dbname wins
	}
	u, err := url.Parse(server)
	if err != nil {
		return "", errUnreadableURL
	}
	u.Path = "/" + name
	query := u.Query()
	query.Del("dbname")
	query.Del("database")
	u.RawQuery = query.Encode()
	return u.String(), nil
}

// execute runs a statement on a new connection. Once connected, it ignores cancellation, because the outcome of a
// cancelled statement is unknown.
func execute(ctx context.Context, server, statement string) error {
	conn, err := pgx.Connect(ctx, server)
	if parse := (*pgconn.ParseConfigError)(nil); errors.As(err, &parse) {
		return errUnreadableURL
	}
	if err != nil {
		return fmt.Errorf("connect to Postgres: %w", err)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	defer conn.Close(ctx)
	if _, err := conn.Exec(ctx, statement); err != nil {
		return fmt.Errorf("%s: %w", statement, err)
	}
	return nil
}

// resetOutbox drops and recreates the outbox's schema.
func (b *bench) resetOutbox(ctx context.Context) error {
	conn, err := b.pool.Acquire(ctx)
	if err != nil {
		return fmt.Errorf("connect to Postgres: %w", err)
	}
	defer conn.Release()
	if _, err := conn.Exec(ctx, "drop schema if exists "+b.quotedSchema()+" cascade"); err != nil {
		return fmt.Errorf("drop schema: %w", err)
	}
	b.firstRow = 0
	return b.Schema.Migrate(ctx, conn.Conn())
}

// vacuumAndCheckpoint does Postgres's pending background work now, so that it does not disturb the next measurement.
func (b *bench) vacuumAndCheckpoint(ctx context.Context) error {
	if _, err := b.pool.Exec(ctx, "vacuum (analyze) "+b.table("outbox")); err != nil {
		return fmt.Errorf("vacuum: %w", err)
	}
	_, err := b.pool.Exec(ctx, "checkpoint")
	if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Code == pgerrcode.InsufficientPrivilege {
		b.logf("no checkpoint: the database's user may not take one")
		return nil
	}
	if err != nil {
		return fmt.Errorf("checkpoint: %w", err)
	}
	return nil
}

// table returns the quoted, schema-qualified name of an outbox table.
func (b *bench) table(name string) string { return pgx.Identifier{string(b.Schema), name}.Sanitize() }

func (b *bench) quotedSchema() string { return pgx.Identifier{string(b.Schema)}.Sanitize() }

// schemaSQL replaces {{schema}} in a statement with the quoted schema name.
func (b *bench) schemaSQL(statement string) string {
	return strings.ReplaceAll(statement, "{{schema}}", b.quotedSchema())
}
