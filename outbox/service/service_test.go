package service_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox/service"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Run(func() int { return pgtest.Run(m) })) }

func orders(handle func(context.Context) error) []mesh.Subscription {
	return []mesh.Subscription{mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, _ mesh.Delivery[[]byte]) error { return handle(ctx) })}
}

func succeed(context.Context) error { return nil }

// withRoles returns a mesh on a server with the users of nats.conf, and a config with its two URLs.
func withRoles(t *testing.T) (*meshtest.Env, service.Config) {
	roles := meshtest.StartRoles(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), roles.Connect(mesh.RoleAdmin))
	return env, service.Config{DB: env.Pool, NATSURL: roles.URL(mesh.RoleHandler), RelayNATSURL: roles.URL(mesh.RoleRelay), Logger: env.Log}
}

func TestRunEndsWithAnErrorThatNamesTheRemedy(t *testing.T) {
	t.Parallel()
	_, good := withRoles(t)
	good.Subscriptions = orders(succeed)
	for want, change := range map[string]func(*service.Config){
		"NATSURL is missing":       func(c *service.Config) { c.NATSURL = "" },
		"NATSURL cannot be parsed": func(c *service.Config) { c.NATSURL = "nats://handler:secret@127.0.0.1:port" },
		"DB is missing":            func(c *service.Config) { c.DB = nil },
		"DatabaseURL cannot be parsed": func(c *service.Config) {
			c.DB = nil
			c.DatabaseURL = "postgres://shop:secret@127.0.0.1:port"
		},
		"together with DB": func(c *service.Config) { c.DatabaseURL = c.DB.Config().ConnString() },
		"nothing to run": func(c *service.Config) {
			c.RelayNATSURL = ""
			c.Subscriptions = nil
		},
		"set only one": func(c *service.Config) { c.Slog = slog.Default() },
		"set RelayNATSURL": func(c *service.Config) {
			c.RelayNATSURL = ""
			c.Relay = true
		},
		"jetmesh migrate up": func(c *service.Config) { c.Schema = "other" },
		"Config.Listen":      func(c *service.Config) { c.Listen = "127.0.0.1" },
		"the worker failed": func(c *service.Config) {
			c.Workers = append(c.Workers, func(context.Context, *mesh.Mesh) error { return errors.New("the worker failed") })
		},
	} {
		cfg := good
		change(&cfg)
		if err := service.Run(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("Run returned %v, want %q and no password", err, want)
		}
	}
}
