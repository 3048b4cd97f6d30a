package settings

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/internal/pg/ownpool"
	"jetmesh/internal/pg/pooler"
)

var errNoDatabase = NewUsageError(errors.New("which Postgres? Give --database-url or set JETMESH_DATABASE_URL"))

// ConnectDB opens one connection, and gives up after ConnectTimeout. Errors do not show the URL, which may hold a
// password.
func (s *Settings) ConnectDB(ctx context.Context) (*pgx.Conn, error) {
	cfg, err := s.poolConfig()
	if err != nil {
		return nil, err
	}
	return connectDatabase(ctx, cfg)
}

// Pool opens a pool that allows at least minSize connections. It fails if Postgres does not answer within
// ConnectTimeout.
func (s *Settings) Pool(ctx context.Context, minSize int32) (*pgxpool.Pool, error) {
	cfg, err := s.poolConfig()
	if err != nil {
		return nil, err
	}
	conn, err := connectDatabase(ctx, cfg) // connect once directly: a pool's error would not name the server
	if err != nil {
		return nil, err
	}
	_ = conn.Close(ctx) // the connection was only a probe
	return openPool(ctx, cfg, minSize)
}

// LazyPool is like Pool, but also returns a pool while Postgres is unreachable or starting up. It still fails if the
// server rejects the login.
func (s *Settings) LazyPool(ctx context.Context, minSize int32, log zerolog.Logger) (*pgxpool.Pool, error) {
	pool, err := s.Pool(ctx, minSize)
	refusal := (*pgconn.PgError)(nil)
	if err == nil || ctx.Err() != nil || IsUsageError(err) || errors.Is(err, errNoDatabase) ||
		errors.As(err, &refusal) && refusal.Code != pgerrcode.CannotConnectNow && refusal.Code != pgerrcode.TooManyConnections {
		return pool, err
	}
	log.Warn().Err(err).Msg("Postgres does not answer yet, waiting")
	cfg, err := s.poolConfig()
	if err != nil {
		return nil, err
	}
	return openPool(ctx, cfg, minSize)
}

func openPool(ctx context.Context, cfg *pgxpool.Config, minSize int32) (*pgxpool.Pool, error) {
	cfg.MaxConns = max(cfg.MaxConns, minSize)
	if !strings.Contains(cfg.ConnString(), "pool_max_conn_idle_time") {
		cfg.MaxConnIdleTime = ownpool.MaxIdleTime
	}
	pool, err := pooler.NewPool(ctx, cfg)
	if err != nil {
		return nil, databaseError(err)
	}
	return pool, nil
}

// poolConfig parses the database URL. The URL may have pool parameters even if the command opens only one connection.
func (s *Settings) poolConfig() (*pgxpool.Config, error) {
	s.UseDev(NeedPostgres)
	if s.DatabaseURL == "" {
		return nil, errNoDatabase
	}
	cfg, err := pgxpool.ParseConfig(s.DatabaseURL)
	if err != nil {
		return nil, databaseError(err)
	}
	if params := cfg.ConnConfig.RuntimeParams; params["application_name"] == "" { // the URL and PGAPPNAME take precedence
		params["application_name"] = s.command
	}
	return cfg, nil
}

func connectDatabase(ctx context.Context, cfg *pgxpool.Config) (*pgx.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, ConnectTimeout)
	defer cancel()
	conn, err := pooler.Connect(ctx, cfg.ConnConfig.Copy())
	if err != nil {
		return nil, databaseError(err)
	}
	return conn, nil
}

func databaseError(err error) error {
	if parse := (*pgconn.ParseConfigError)(nil); errors.As(err, &parse) {
		return NewUsageError(errors.New("the database URL cannot be parsed: it must look like postgres://user:password@host:5432/database"))
	}
	// pgx reports one line for each attempt, so an address tried with and without TLS appears twice. Drop the repeats.
	lines := strings.FieldsFunc(err.Error(), func(c rune) bool { return c == '\n' })
	for i := range lines {
		lines[i] = strings.TrimSpace(lines[i])
	}
	return &rewordedError{"connect to Postgres: " + strings.Join(slices.Compact(lines), " ") +
		"; is it running there? Check host, port, user and password in JETMESH_DATABASE_URL", err}
}
