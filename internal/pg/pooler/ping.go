package pooler

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/pg/anydriver"
)

type skipPingKey struct{}

// WithoutPing runs a poll without the ping that pgx sends on an idle connection, which would double the poll's
// transactions. If the connection was broken, poll runs again with the ping, so it must be safe to repeat.
//
// Only pools of [NewPool] and [Copy] skip the ping.
func WithoutPing(ctx context.Context, poll func(context.Context) error) error {
	err := poll(context.WithValue(ctx, skipPingKey{}, true))
	refusal, answered := errors.AsType[*pgconn.PgError](err)
	if err == nil || errors.Is(err, pgx.ErrNoRows) || ctx.Err() != nil || answered && refusal.SeverityUnlocalized == "ERROR" {
		return err
	}
	if anydriver.IsConnectError(err) {
		return err
	}
	return poll(ctx)
}

type pingHook = func(context.Context, pgxpool.ShouldPingParams) bool

// skippable makes a pool's ShouldPing obey [WithoutPing].
func skippable(user pingHook) pingHook {
	return func(ctx context.Context, p pgxpool.ShouldPingParams) bool {
		switch {
		case ctx.Value(skipPingKey{}) != nil:
			return false
		case user != nil:
			return user(ctx, p)
		}
		return p.IdleDuration > time.Second // pgx's default
	}
}
