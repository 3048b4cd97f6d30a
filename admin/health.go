package admin

import (
	"log/slog"
	"sync"

	"github.com/gofiber/fiber/v2"
	"github.com/gofiber/fiber/v2/middleware/adaptor"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"jetmesh/internal/diagnose/health"
	"jetmesh/internal/obs/logging"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Health serves GET /metrics, /livez and /readyz, without authentication. Its fields must not change once it is serving.
type Health struct {
	DB       *pgxpool.Pool
	Schema   outbox.Schema
	Conn     func() *nats.Conn // returns the NATS connection, or nil while there is none; leave nil if NATS is not needed
	Mesh     func() *mesh.Mesh // returns the mesh whose streams must exist, or nil; leave nil to skip that check
	Gatherer prometheus.Gatherer
	More     func() []string // returns further reasons why the process is not ready; may be nil
	Logger   zerolog.Logger
	Slog     *slog.Logger // receives the log in place of Logger
	Roles    []string     // roles whose grants the database user must have: "relay", "saga" or "admin"

	once    sync.Once
	checker *health.Checker
}

// Mount adds the three routes. The last line of /readyz is the program's version.
func (h *Health) Mount(router fiber.Router) {
	router.Get("/metrics", adaptor.HTTPHandler(health.Metrics(h.Gatherer)))
	router.Get("/livez", func(c *fiber.Ctx) error { return c.SendString(health.Alive) })
	router.Get("/readyz", func(c *fiber.Ctx) error {
		h.once.Do(func() { // the fields may change until the first request
			log := h.Logger
			if h.Slog != nil {
				log = logging.FromSlog(h.Slog)
			}
			h.checker = &health.Checker{DB: h.DB, Schema: h.Schema, Roles: h.Roles, Conn: h.Conn, Mesh: h.Mesh, More: h.More, Logger: log}
		})
		status, body := h.checker.Readyz()
		return c.Status(status).SendString(body)
	})
}
