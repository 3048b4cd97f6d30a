package pooler

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// Copy opens a pool of at most conns connections, which connects only on demand. cfg is the Config of another pool,
// from any of pgx's constructors, and Copy takes ownership of it. The copy keeps all hooks and tracers.
//
// The caller may change MaxConnIdleTime, ConnectTimeout and DefaultQueryExecMode in cfg first.
func Copy(ctx context.Context, cfg *pgxpool.Config, conns int32) (*pgxpool.Pool, error) {
	if cfg.New2Options == nil {
		cfg.MaxConns = conns
		cfg.MinConns = 0
		cfg.MinIdleConns = 0
		divertNotifications(cfg)
		return NewPool(ctx, cfg)
	}
	opts := *cfg.New2Options
	opts.MaxConns = conns
	opts.MinConns = new(int32(0))
	opts.MinIdleConns = new(int32(0))
	opts.MaxConnIdleTime = &cfg.MaxConnIdleTime
	opts.ShouldPing = skippable(opts.ShouldPing)
	opts.Connection.OnNotification = diverting(opts.Connection.OnNotification)
	opts.Connection.DefaultQueryExecMode = fixedMode(ctx, cfg.ConnConfig)
	if timeout := cfg.ConnConfig.ConnectTimeout; timeout > 0 {
		opts.ConnectTimeout = &timeout
	}
	return pgxpool.New2(ctx, cfg.ConnString(), opts)
}

// connectBare opens a connection for a question about the pooler. It runs no hook that could prepare a statement.
func connectBare(ctx context.Context, cfg *pgx.ConnConfig) (*pgconn.PgConn, error) {
	if cfg.Connect2Options == nil {
		return pgconn.ConnectConfig(ctx, &cfg.Config)
	}
	conn, err := pgx.Connect2(ctx, cfg.ConnString(), pgx.ConnectOptions2{ConnectOptions2: cfg.Connect2Options.ConnectOptions2})
	if err != nil {
		return nil, err
	}
	return conn.PgConn(), nil
}

// Target returns the host, port, database and user that a pool is configured with, without connecting.
// The Config of a pool from [pgxpool.New2] leaves them empty.
func Target(pool *pgxpool.Pool) pgconn.ConnectionInfo {
	cfg := pool.Config().ConnConfig
	at := &cfg.Config
	if opts := cfg.Connect2Options; opts != nil {
		parsed, err := pgconn.ParseConfigWithOptions(cfg.ConnString(), pgconn.ParseConfigOptions{GetSSLPassword: opts.GetSSLPassword})
		if err == nil { // the pool reports a wrong string when it connects
			at = parsed
		}
	}
	return pgconn.ConnectionInfo{Host: at.Host, Port: at.Port, Database: at.Database, User: at.User}
}
