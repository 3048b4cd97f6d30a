package pooler

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// modeSetting is the parameter of a URL that tells pgx how to send statements.
const modeSetting = "default_query_exec_mode"

// hasDefaultMode reports whether pgx would name its prepared statements although the URL does not ask for that.
func hasDefaultMode(cfg *pgx.ConnConfig) bool {
	return cfg.DefaultQueryExecMode == pgx.QueryExecModeCacheStatement && !strings.Contains(cfg.ConnString(), modeSetting)
}

// useUnnamedStatements selects the mode that is closest to the default: it also learns the types of parameters.
func useUnnamedStatements(cfg *pgx.ConnConfig) {
	cfg.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	if cfg.DescriptionCacheCapacity == 0 {
		cfg.DefaultQueryExecMode = pgx.QueryExecModeExec
	}
}

// Connect opens a connection that works through a pooler. A mode in the URL takes precedence.
func Connect(ctx context.Context, cfg *pgx.ConnConfig) (*pgx.Conn, error) {
	conn, err := pgx.ConnectConfig(ctx, cfg)
	if err != nil || !hasDefaultMode(cfg) {
		return conn, err
	}
	behind, err := Behind(ctx, conn.PgConn())
	if err == nil && !behind {
		return conn, nil
	}
	_ = conn.Close(ctx) // pgx cannot change the mode of an open connection
	if err != nil {
		return nil, err
	}
	cfg = cfg.Copy()
	useUnnamedStatements(cfg)
	return pgx.ConnectConfig(ctx, cfg)
}

// NewPool opens a pool that works through a pooler, and takes ownership of cfg. A mode in the URL takes precedence.
// cfg must come from [pgxpool.ParseConfig]. For an application's pool, use [Copy].
//
// Each new connection looks for a pooler, in one round trip. If it finds one, it is replaced before its first use.
func NewPool(ctx context.Context, cfg *pgxpool.Config) (*pgxpool.Pool, error) {
	if hasDefaultMode(cfg.ConnConfig) {
		adapt(cfg)
	}
	cfg.ShouldPing = skippable(cfg.ShouldPing)
	return pgxpool.NewWithConfig(ctx, cfg)
}

// lookTimeout bounds the delay of a start while Postgres does not answer.
const lookTimeout = 3 * time.Second

// fixedMode returns the mode for a pool of [pgxpool.New2], or nil to leave it to the URL. No hook of such a pool can
// change the mode, so fixedMode looks for a pooler now. Without an answer it chooses a mode that works either way.
func fixedMode(ctx context.Context, cfg *pgx.ConnConfig) *pgx.QueryExecMode {
	opts := cfg.Connect2Options
	if cfg.DefaultQueryExecMode != 0 {
		return &cfg.DefaultQueryExecMode
	}
	if opts.DefaultQueryExecMode != nil || strings.Contains(cfg.ConnString(), modeSetting) || isDirect(ctx, cfg) {
		return opts.DefaultQueryExecMode
	}
	if n := opts.DescriptionCacheCapacity; n != nil && *n == 0 || n == nil && noDescriptionCache.MatchString(cfg.ConnString()) {
		return new(pgx.QueryExecModeExec)
	}
	return new(pgx.QueryExecModeCacheDescribe)
}

var noDescriptionCache = regexp.MustCompile(`description_cache_capacity\s*=\s*'?0`)

func isDirect(ctx context.Context, cfg *pgx.ConnConfig) bool {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	conn, err := connectBare(ctx, cfg)
	if err != nil {
		return false
	}
	defer conn.Close(ctx)
	behind, err := Behind(ctx, conn)
	return err == nil && !behind
}

// behindKey holds the result of Behind in the custom data of a connection that names its statements.
const behindKey = "jetmesh.pooler"

func adapt(cfg *pgxpool.Config) {
	var found atomic.Bool
	user := *cfg
	cfg.BeforeConnect = func(ctx context.Context, c *pgx.ConnConfig) error {
		if found.Load() {
			useUnnamedStatements(c)
		}
		if user.BeforeConnect == nil {
			return nil
		}
		return user.BeforeConnect(ctx, c)
	}
	cfg.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		// The key is set already if cfg comes from another pool of this package, and that pool's hook wraps this one.
		if data, c := conn.PgConn().CustomData(), conn.Config(); data[behindKey] == nil && hasDefaultMode(c) {
			looking, cancel := context.WithTimeout(ctx, c.ConnectTimeout) // pgxpool sets a default
			defer cancel()
			behind, err := Behind(looking, conn.PgConn())
			data[behindKey] = behind
			if behind {
				found.Store(true)
			}
			if behind || err != nil {
				return err
			}
		}
		if user.AfterConnect == nil {
			return nil
		}
		return user.AfterConnect(ctx, conn)
	}
	//lint:ignore SA1019 pgxpool ignores this older hook once PrepareConn is set
	beforeAcquire := cfg.BeforeAcquire
	cfg.PrepareConn = func(ctx context.Context, conn *pgx.Conn) (bool, error) {
		switch {
		case conn.PgConn().CustomData()[behindKey] == true:
			return false, nil
		case user.PrepareConn != nil:
			return user.PrepareConn(ctx, conn)
		}
		return beforeAcquire == nil || beforeAcquire(ctx, conn), nil
	}
}

// Explain adds the remedy to an error that named prepared statements cause behind a pooler. Other errors pass unchanged.
func Explain(err error) error {
	refusal, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || refusal.Code != pgerrcode.DuplicatePreparedStatement && refusal.Code != pgerrcode.InvalidSQLStatementName || errors.Is(err, errNamedStatements) {
		return err
	}
	return fmt.Errorf("%w; %w", err, errNamedStatements) // the statement already exists, or does not exist
}

var errNamedStatements = errors.New("behind a pooler such as PgBouncer, add " + modeSetting + "=cache_describe to the URL that pgx connects to")
