package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/gofiber/fiber/v2"
	"github.com/gofiber/fiber/v2/middleware/adaptor"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/obs/version"
	"jetmesh/internal/pg/pgrights"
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
	Roles    []string // roles whose grants the database user must have: "relay", "saga" or "admin"

	mu          sync.Mutex
	checkedAt   time.Time
	reasons     []string  // why the process was not ready at checkedAt
	streamsOKAt time.Time // when all streams were last found usable
}

// Mount adds the three routes. The last line of /readyz is the program's version.
func (h *Health) Mount(router fiber.Router) {
	router.Get("/metrics", adaptor.HTTPHandler(promhttp.HandlerFor(h.Gatherer, promhttp.HandlerOpts{
		ErrorHandling: promhttp.ContinueOnError, MaxRequestsInFlight: 4,
	})))
	router.Get("/livez", func(c *fiber.Ctx) error { return c.SendString("alive\n") })
	program := version.Read().String() + "\n"
	router.Get("/readyz", func(c *fiber.Ctx) error {
		if missing := h.notReady(); len(missing) > 0 {
			return c.Status(fiber.StatusServiceUnavailable).SendString(strings.Join(missing, "\n") + "\n" + program)
		}
		return c.SendString("ready\n" + program)
	})
}

// notReady lists why the process is not ready, cached for up to a second. A standby relay is ready.
func (h *Health) notReady() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.checkedAt) < time.Second {
		return h.reasons
	}
	h.reasons = nil
	if h.Conn == nil {
		// This process needs only Postgres.
	} else if nc := h.Conn(); nc == nil || !nc.IsConnected() {
		h.reasons = append(h.reasons, "NATS is not connected")
	} else if err := h.checkStreams(); err != nil {
		h.reasons = append(h.reasons, err.Error())
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if err := h.checkSchema(ctx); err != nil {
		h.reasons = append(h.reasons, err.Error())
	}
	if h.More != nil {
		h.reasons = append(h.reasons, h.More()...)
	}
	h.checkedAt = time.Now()
	return h.reasons
}

// streamCheckInterval is how long a successful check of the streams is trusted. Each check sends a request for every
// stream.
const streamCheckInterval = 5 * time.Second

// electionGrace is how long after the last successful check an unavailable JetStream is assumed to be electing a
// leader. An election can take 10 s.
const electionGrace = streamCheckInterval + 10*time.Second

// checkStreams returns an error if streams are missing, JetStream is unavailable, or the NATS user lacks a permission.
func (h *Health) checkStreams() error {
	if h.Mesh == nil || time.Since(h.streamsOKAt) < streamCheckInterval {
		return nil
	}
	m := h.Mesh()
	if m == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	err := m.Engine(sibling.Only).Topology.CheckStreams(ctx)
	if missing := (*mesh.TopologyError)(nil); errors.As(err, &missing) {
		h.streamsOKAt = time.Time{} // a missing stream is reported at once, without waiting for a leader election
		return fmt.Errorf("%w; if NATS has lost its store, `jetmesh topology restore` then restores tokens, rules and webhook endpoints", err)
	}
	if err != nil && time.Since(h.streamsOKAt) < electionGrace {
		h.Logger.Debug().Err(err).Msg("look at the streams")
		return nil
	}
	if err != nil {
		return fmt.Errorf("JetStream is unavailable: %w; check the NATS servers, of a cluster two must run", err)
	}
	if err := m.CheckRights(ctx); err != nil {
		return err
	}
	h.streamsOKAt = time.Now()
	return nil
}

// checkSchema checks the connection, migrations and grants. It hides the details of connection errors, because probes
// are unauthenticated.
func (h *Health) checkSchema(ctx context.Context) error {
	away := func(err error) error {
		return errors.New(cmp.Or(pgrights.DescribeDenial(err), "the database does not answer"))
	}
	conn, err := h.DB.Acquire(ctx)
	if err != nil {
		return away(err)
	}
	defer conn.Release()
	err = h.Schema.ValidateMigrations(ctx, conn.Conn())
	var readOnly bool
	if err == nil {
		err = conn.QueryRow(ctx, `select current_setting('transaction_read_only')::bool`).Scan(&readOnly)
	}
	if readOnly {
		h.DB.Reset() // open sessions would stay read-only after the database becomes writable
		return errors.New("the database is read-only: it is a standby, or default_transaction_read_only is on")
	}
	var lacking string
	if err == nil {
		lacking, err = pgrights.MissingGrants(ctx, conn.Conn(), string(h.Schema), h.Roles)
	}
	if lacking != "" {
		return errors.New("the database user lacks grants: " + lacking)
	}
	if wrong := (*outbox.SchemaError)(nil); err == nil || errors.As(err, &wrong) {
		return err
	}
	h.Logger.Debug().Err(err).Msg("ask Postgres whether the process is ready")
	return away(err)
}
