package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/obs/version"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/pooler"
	"jetmesh/internal/pg/readcommitted"
)

func programVersion() Finding {
	program := version.Read()
	f := ok("%s", program).fact("version", program.Version).fact("go", program.Go).fact("revision", program.Commit).fact("schemaVersion", program.Schema)
	f.Check = "jetmesh.version"
	return f
}

func (e *examination) poolConfig() (*pgxpool.Config, error) {
	if e.Pool != nil {
		return e.Pool.Copy(), nil
	}
	return pgxpool.ParseConfig(e.DatabaseURL)
}

var checkPostgres = check{"postgres.connection", func(ctx context.Context, e *examination) ([]Finding, error) {
	cfg, err := e.poolConfig()
	if err != nil { // do not report err: it may quote the password
		return []Finding{ok("the database URL cannot be parsed").level(Error, "it must look like postgres://user:password@host:5432/database")}, nil
	}
	cfg.ConnConfig.ConnectTimeout = e.Timeout
	// This mode works through every kind of connection pooler.
	cfg.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeExec
	if params := cfg.ConnConfig.RuntimeParams; params != nil { // a pool from pgxpool.New2 has none
		params["application_name"] = "jetmesh doctor"
	}
	db, err := pooler.Copy(ctx, cfg, 2)
	if err != nil {
		return nil, fmt.Errorf("connect to Postgres: %w", err)
	}
	began := time.Now()
	if err := db.Ping(ctx); err != nil {
		db.Close()
		f := errorFinding("", fmt.Errorf("connect to Postgres: %w", err))
		f.Advice = cmp.Or(overloadAdvice(err), "is the server running, and reachable from here? Check host, port, user and password in JETMESH_DATABASE_URL")
		return []Finding{f}, nil
	}
	e.db = db
	c := pooler.Target(db)
	return []Finding{ok("connected to %s:%d, database %s, as %s", c.Host, c.Port, c.Database, c.User).
		fact("host", c.Host).fact("port", c.Port).fact("database", c.Database).fact("user", c.User).fact("connectMs", time.Since(began).Milliseconds())}, nil
}}

var checkPostgresVersion = check{"postgres.version", func(ctx context.Context, e *examination) ([]Finding, error) {
	var number int
	var version string
	var standby, readOnly bool
	err := e.read(ctx, func(tx pgx.Tx) error {
		return tx.QueryRow(ctx, `select current_setting('server_version_num')::int, current_setting('server_version'), pg_is_in_recovery(),
			current_setting('default_transaction_read_only')::bool`).Scan(&number, &version, &standby, &readOnly)
	})
	if err != nil {
		return nil, err
	}
	f := ok("Postgres %s", version).fact("version", version).fact("needed", operator.MinPostgresVersion)
	switch {
	case number/10000 < operator.MinPostgresVersion:
		f = f.level(Error, "upgrade to Postgres %d or newer", operator.MinPostgresVersion)
	case standby:
		f.Found += ", a standby: nothing can be written or relayed here"
		f = f.level(Error, "use the primary in JETMESH_DATABASE_URL")
	case readOnly:
		f.Found += "; default_transaction_read_only is on for this user"
	}
	return []Finding{f}, nil
}}

var checkProxy = check{"postgres.proxy", func(ctx context.Context, e *examination) ([]Finding, error) {
	conn, err := e.db.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Release()
	behind, err := pooler.Behind(ctx, conn.Conn().PgConn())
	if err != nil {
		return nil, err
	}
	if !behind {
		return []Finding{ok("none: connected directly to Postgres").fact("proxy", false)}, nil
	}
	session, err := pooler.KeepsSession(ctx, conn.Conn())
	if err != nil {
		return nil, err
	}
	f := ok("a proxy that pools sessions").fact("proxy", true).fact("listen", session)
	if !session {
		f.Found = "a proxy that pools transactions or statements: LISTEN does not work through it"
		f = f.level(Warning, "services may write through the proxy; give jetmesh serve a direct database URL, or an idle relay finds events only at its poll interval (1s)")
	}
	return []Finding{f}, nil
}}

var checkIndexes = check{"schema.indexes", func(ctx context.Context, e *examination) ([]Finding, error) {
	var missing []string
	err := e.read(ctx, func(tx pgx.Tx) (err error) {
		missing, err = operator.Schema(e.Schema).MissingIndexes(ctx, tx)
		return err
	})
	if err != nil {
		return nil, err
	}
	f := ok("all are built").fact("missing", missing)
	if len(missing) > 0 {
		f.Found = "missing, or left unusable by an interrupted build: " + strings.Join(missing, ", ")
		f = f.level(Warning, "run `jetmesh migrate up`, unless it is running: it builds the indexes while services write. Until then event lists return short pages")
	}
	return []Finding{f}, nil
}}

var checkSafeguards = check{"schema.safeguards", func(ctx context.Context, e *examination) ([]Finding, error) {
	var missing []string
	err := e.read(ctx, func(tx pgx.Tx) error {
		return tx.QueryRow(ctx, e.Schema.SQL(`select {{schema}}.missing_safeguards()`)).Scan(&missing)
	})
	if err != nil {
		return nil, err
	}
	f := ok("all triggers and unique indexes are there").fact("missing", missing)
	if len(missing) > 0 {
		f.Found = strings.Join(missing, "; ")
		f = f.level(Error, "transactional handlers and relays wait for them: let the restore end, or repeat it if it has failed. "+
			"For a disabled trigger, run `alter table %s.TABLE enable trigger NAME`", e.Schema)
	}
	return []Finding{f}, nil
}}

var checkSchema = check{"schema.migrations", func(ctx context.Context, e *examination) ([]Finding, error) {
	conn, err := e.db.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Release()
	all, err := e.Schema.MigrationStatus(ctx, conn.Conn())
	var wrong *store.SchemaError
	if errors.As(err, &wrong) {
		f := ok("%s", wrong.Reason).level(Error, "use the jetmesh version and the schema name with which it was migrated")
		return []Finding{f}, nil
	}
	if err != nil {
		return nil, err
	}
	version, wanted := 0, 0
	for _, m := range all {
		if !m.AppliedAt.IsZero() {
			version = m.Version
		}
		if !m.Newer {
			wanted = m.Version
		}
	}
	f := ok("schema %s is at version %d of %d", e.Schema, version, wanted).fact("schema", string(e.Schema)).fact("version", version).fact("wanted", wanted)
	switch {
	case errors.Is(e.Schema.ValidateMigrations(ctx, conn.Conn()), operator.ErrMetaEmpty):
		f.Found = fmt.Sprintf("table %s.meta is empty: no event can be written or relayed", e.Schema)
		f = f.level(Error, "run `jetmesh migrate up`")
	case version > wanted:
		f.Found = fmt.Sprintf("schema %s is at version %d; this program knows %d, and can use it", e.Schema, version, wanted)
	case version == 0:
		f.Found = fmt.Sprintf("there is no outbox in schema %s", e.Schema)
		f = f.level(Error, "run `jetmesh migrate up`, or name another --schema")
	case version < wanted:
		f = f.level(Error, "run `jetmesh migrate up`")
	}
	return []Finding{f}, nil
}}

var checkPostgresClock = check{"clock.postgres", func(ctx context.Context, e *examination) ([]Finding, error) {
	var serverTime time.Time
	began := time.Now()
	if err := (readcommitted.DB{Pool: e.db}).QueryRow(ctx, `select clock_timestamp()`).Scan(&serverTime); err != nil {
		return nil, err
	}
	return []Finding{e.clockFinding("Postgres", serverTime, began, time.Now())}, nil
}}

// clockFinding compares a server's time, read between began and ended, with this machine's clock.
func (e *examination) clockFinding(server string, serverTime, began, ended time.Time) Finding {
	half := ended.Sub(began) / 2
	off := serverTime.Sub(began.Add(half))
	f := ok("%s and this machine differ by %s (± %s)", server, off.Abs().Round(time.Millisecond), half.Round(time.Millisecond)).
		fact("differenceSeconds", seconds(off)).fact("uncertaintySeconds", seconds(half))
	if off.Abs()-half > e.ClockSkew {
		word := "ahead of"
		if off < 0 {
			word = "behind"
		}
		f.Found = fmt.Sprintf("the clock of %s is %s %s this machine's", server, formatAge(off.Abs()), word)
		f = f.level(Warning, "synchronize both clocks with NTP: retries are not affected, but times in rows, records and logs disagree")
	}
	return f
}
