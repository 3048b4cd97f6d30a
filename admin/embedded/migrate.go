package embedded

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/pg/pooler"
	"jetmesh/internal/retry"
)

// Migrate migrates the outbox, and waits for a Postgres that is down. Run does this too; call Migrate first if the
// service may write events before Run has got that far.
func (s *Server) Migrate(ctx context.Context) error {
	conn, pooled, err := s.awaitPostgres(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()
	ctx = s.cfg.Logger.WithContext(ctx)
	if !pooled || s.cfg.MigrateURL == "" {
		err := s.cfg.Schema.Migrate(ctx, conn.Conn())
		if errors.Is(err, pooler.ErrNeedsSession) { // only lists need the indexes
			s.cfg.Logger.Warn().Err(err).Msg("cannot build the outbox's indexes through a pooler: set Config.MigrateURL to a direct connection")
			return nil
		}
		return err
	}
	direct, err := pgx.Connect(ctx, s.cfg.MigrateURL)
	if _, unparsed := errors.AsType[*pgconn.ParseConfigError](err); unparsed {
		return check.Errorf("MigrateURL", "cannot be parsed: it must look like postgres://user:password@host:5432/database")
	}
	if err != nil {
		return fmt.Errorf("embedded: connect to Config.MigrateURL: %w", err)
	}
	defer direct.Close(context.WithoutCancel(ctx))
	return s.cfg.Schema.Migrate(ctx, direct)
}

// awaitPostgres returns a connection that works. pooled reports whether a pooler answers in place of Postgres.
func (s *Server) awaitPostgres(ctx context.Context) (conn *pgxpool.Conn, pooled bool, err error) {
	for range retry.NowAndEvery(ctx, time.Second) {
		if conn, err = s.cfg.DB.Acquire(ctx); err == nil {
			if pooled, err = pooler.Behind(ctx, conn.Conn().PgConn()); err == nil {
				return conn, pooled, nil
			}
			conn.Release()
		}
		if needsOperator(err) {
			return nil, false, fmt.Errorf("embedded: connect to Config.DB: %w", err)
		}
		if ctx.Err() == nil {
			s.waitForPostgres(err)
		}
	}
	return nil, false, ctx.Err()
}

// needsOperator reports whether Postgres refused the login (class 28), the database's name (3D), or a statement (42).
// A pool from pgxpool.New2 also finds a wrong URL only when it connects.
func needsOperator(err error) bool {
	if failed, ok := errors.AsType[*pgconn.ConnectionError](err); ok && failed.Phase == "input" {
		return true
	}
	refusal, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (strings.HasPrefix(refusal.Code, "28") || strings.HasPrefix(refusal.Code, "3D") || strings.HasPrefix(refusal.Code, "42"))
}
