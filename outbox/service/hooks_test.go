//go:build full

package service_test

import (
	"context"
	"io"
	"net"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/tracelog"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// pgxHooks has a value for each hook of pgx's configurations, by package and field.
func pgxHooks(notified pgconn.NotificationHandler) map[string]any {
	var calls atomic.Int32
	mostly := func() bool { return calls.Add(1)%20 != 0 }
	type wrapped struct{ net.Conn }
	return map[string]any{
		"pgxpool.BeforeConnect": func(_ context.Context, c *pgx.ConnConfig) error { c.OnNotification = notified; return nil },
		"pgxpool.AfterConnect":  func(ctx context.Context, c *pgx.Conn) error { _, err := c.Exec(ctx, "listen prices"); return err },
		"pgxpool.BeforeAcquire": func(context.Context, *pgx.Conn) bool { return mostly() },
		"pgxpool.PrepareConn":   func(context.Context, *pgx.Conn) (bool, error) { return mostly(), nil },
		"pgxpool.AfterRelease":  func(*pgx.Conn) bool { return mostly() },
		"pgxpool.BeforeClose":   func(c *pgx.Conn) { clear(c.PgConn().CustomData()) },
		"pgxpool.ShouldPing":    func(context.Context, pgxpool.ShouldPingParams) bool { return true },

		"pgx.Tracer": &tracelog.TraceLog{
			LogLevel: tracelog.LogLevelTrace, Logger: tracelog.LoggerFunc(func(context.Context, tracelog.LogLevel, string, map[string]any) {}),
		},

		"pgconn.DialFunc":   (&net.Dialer{KeepAlive: -1}).DialContext,
		"pgconn.LookupFunc": func(_ context.Context, host string) ([]string, error) { return []string{host}, nil },
		"pgconn.BuildFrontend": func(r io.Reader, w io.Writer) *pgproto3.Frontend {
			return pgproto3.NewFrontend(r, io.MultiWriter(w, io.Discard))
		},
		"pgconn.BuildContextWatcherHandler": func(c *pgconn.PgConn) ctxwatch.Handler {
			return &pgconn.CancelRequestContextWatcherHandler{Conn: c, DeadlineDelay: time.Second}
		},
		"pgconn.AfterNetConnect": func(_ context.Context, _ *pgconn.Config, c net.Conn) (net.Conn, error) { return wrapped{c}, nil },
		"pgconn.ValidateConnect": pgconn.ValidateConnectTargetSessionAttrsReadWrite,
		"pgconn.AfterConnect": func(ctx context.Context, c *pgconn.PgConn) error {
			return c.Exec(ctx, "set search_path = shop").Close()
		},
		"pgconn.OnNotice":           func(*pgconn.PgConn, *pgconn.Notice) {},
		"pgconn.OnNotification":     notified,
		"pgconn.OnPgError":          func(*pgconn.PgConn, *pgconn.PgError) bool { return false },
		"pgconn.OAuthTokenProvider": func(context.Context) (string, error) { return "this server asks for none", nil },
	}
}

// hookFields finds the hooks by their types, so that the test notices one that a later pgx adds.
func hookFields(cfg *pgxpool.Config) map[string]reflect.Value {
	hooks := map[string]reflect.Value{}
	for pkg, part := range map[string]any{"pgxpool": cfg, "pgx": cfg.ConnConfig, "pgconn": &cfg.ConnConfig.Config} {
		for field, value := range reflect.ValueOf(part).Elem().Fields() {
			if field.IsExported() && (value.Kind() == reflect.Func || value.Kind() == reflect.Interface) {
				hooks[pkg+"."+field.Name] = value
			}
		}
	}
	return hooks
}

func TestServiceWorksWithEachHookOfPgx(t *testing.T) {
	t.Parallel()
	env, cfg := withRoles(t)
	notified := func(_ *pgconn.PgConn, n *pgconn.Notification) {
		t.Errorf("the application's hook got a notification on %s, to which it does not listen", n.Channel)
	}
	serveOn := func(pool *pgxpool.Pool, err error) {
		if err != nil {
			t.Fatal(err)
		}
		defer pool.Close()
		cfg.DB = pool
		cfg.Subscriptions = []mesh.Subscription{
			outbox.Handle(outbox.New(pool), mesh.RawRoute("orders", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }),
		}
		stop := env.Run("service", newService(t, cfg).Run)
		defer stop()
		for range 2 { // the second time, the relay is sure to listen
			_, err := env.Pool.Exec(t.Context(), `select pg_notify($1, ''), pg_notify('prices', '')`, store.Schema(outbox.DefaultSchema).Channel())
			if err != nil {
				t.Fatal(err)
			}
			env.AwaitStatus(env.Write(meshtest.Event("orders"))[0].Row.ID, outbox.StatusDispatched)
		}
	}
	hooks := pgxHooks(notified)
	for name := range hookFields(env.Pool.Config()) {
		t.Log(name)
		if hooks[name] == nil {
			t.Fatalf("add %s to pgxHooks", name)
		}
		hooked := env.Pool.Config()
		hooked.MaxConns = 4
		hookFields(hooked)[name].Set(reflect.ValueOf(hooks[name]))
		serveOn(pgxpool.NewWithConfig(t.Context(), hooked))
	}
	t.Log("pgxpool.New2")
	opts := pgxpool.Options{MaxConns: 4}
	opts.Connection.OnNotification = notified
	serveOn(pgxpool.New2(t.Context(), env.Pool.Config().ConnString(), opts))
}
