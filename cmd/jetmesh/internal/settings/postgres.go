package settings

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"
)

var errNoDatabase = NewUsageError(errors.New("which Postgres? Give --database-url or set JETMESH_DATABASE_URL"))

// ConnectDB opens one connection, and gives up after ConnectTimeout. Errors do not show the URL, which may hold a password.
func (s *Settings) ConnectDB(ctx context.Context) (*pgx.Conn, error) {
	cfg, err := s.database()
	if err != nil {
		return nil, err
	}
	return connectDatabase(ctx, cfg)
}

// Pool opens a pool of at least least connections, and gives up after ConnectTimeout when none can be had.
func (s *Settings) Pool(ctx context.Context, least int32) (*pgxpool.Pool, error) {
	cfg, err := s.database()
	if err != nil {
		return nil, err
	}
	conn, err := connectDatabase(ctx, cfg) // a pool would not say which server it waits for
	if err != nil {
		return nil, err
	}
	_ = conn.Close(ctx) // it was reached
	return openPool(ctx, cfg, least)
}

// Postgres errors after which a later connection may succeed.
const (
	startingUp         = "57P03"
	tooManyConnections = "53300"
)

// LazyPool is pool for a process that goes on working without Postgres, and waits for it also at its start. A server that does not accept us is an error.
func (s *Settings) LazyPool(ctx context.Context, least int32, log zerolog.Logger) (*pgxpool.Pool, error) {
	pool, err := s.Pool(ctx, least)
	refusal := (*pgconn.PgError)(nil)
	if err == nil || ctx.Err() != nil || IsUsageError(err) || errors.Is(err, errNoDatabase) ||
		errors.As(err, &refusal) && refusal.Code != startingUp && refusal.Code != tooManyConnections {
		return pool, err
	}
	log.Warn().Err(err).Msg("Postgres does not answer yet, waiting")
	cfg, err := s.database()
	if err != nil {
		return nil, err
	}
	return openPool(ctx, cfg, least)
}

func openPool(ctx context.Context, cfg *pgxpool.Config, least int32) (*pgxpool.Pool, error) {
	cfg.MaxConns = max(cfg.MaxConns, least)
	pool, err := pgxpool.NewWithConfig(ctx, cfg)
	if err != nil {
		return nil, databaseError(err)
	}
	return pool, nil
}

// database takes the URL apart. It may have a pool's parameters, also for commands that need one connection.
func (s *Settings) database() (*pgxpool.Config, error) {
	if s.DatabaseURL == "" {
		return nil, errNoDatabase
	}
	cfg, err := pgxpool.ParseConfig(s.DatabaseURL)
	if err != nil {
		return nil, databaseError(err)
	}
	if params := cfg.ConnConfig.RuntimeParams; params["application_name"] == "" { // the URL and PGAPPNAME come first
		params["application_name"] = s.command
	}
	return cfg, nil
}

func connectDatabase(ctx context.Context, cfg *pgxpool.Config) (*pgx.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, ConnectTimeout)
	defer cancel()
	conn, err := pgx.ConnectConfig(ctx, cfg.ConnConfig.Copy())
	if err != nil {
		return nil, databaseError(err)
	}
	return conn, nil
}

func databaseError(err error) error {
	if parse := (*pgconn.ParseConfigError)(nil); errors.As(err, &parse) {
		return NewUsageError(errors.New("the database URL cannot be parsed: it must look like postgres://user:password@host:5432/database"))
	}
	// The client names each address it tried in a line, and those that it tried with and without TLS twice.
	lines := strings.FieldsFunc(err.Error(), func(c rune) bool { return c == '\n' })
	for i := range lines {
		lines[i] = strings.TrimSpace(lines[i])
	}
	return &toldError{"connect to Postgres: " + strings.Join(slices.Compact(lines), " ") +
		"; is it running there? Check host, port, user and password in JETMESH_DATABASE_URL", err}
}
