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
	Conn     func() *nats.Conn // returns nil while there is no connection; leave nil if NATS is not needed
	Mesh     func() *mesh.Mesh // returns the mesh whose streams must exist, or nil; leave nil to skip that check
	Gatherer prometheus.Gatherer
	More     func() []string // further reasons why the process is not ready; may be nil
	Logger   zerolog.Logger
	Roles    []string // of "relay", "saga" and "admin": whose grants the user of DB must have

	mu          sync.Mutex
	checkedAt   time.Time
	reasons     []string  // why the process is not ready, as found then
	streamsOKAt time.Time // for streams, and found all usable
}

// Mount adds the three paths. The last line of /readyz tells the program's version.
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
		// It works with Postgres alone.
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

// streamCheckInterval is the time between looks at streams that were all there: each look is a request for every stream.
const streamCheckInterval = 5 * time.Second

// electionGrace is how long after the last good look an unavailable JetStream is taken for an election: streamCheckInterval, and the 10 s
// that an election may take.
const electionGrace = streamCheckInterval + 10*time.Second

// checkStreams names the streams that are missing, why JetStream is unavailable, or a right that the user lacks.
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
		h.streamsOKAt = time.Time{} // no grace follows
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

// checkSchema hides the details of connection errors, because probes are unauthenticated.
func (h *Health) checkSchema(ctx context.Context) error {
	away := func(err error) error { return errors.New(cmp.Or(pgrights.Denied(err), "the database does not answer")) }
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
		h.DB.Reset() // these sessions stay read-only when the database is writable again
		return errors.New("the database is read-only: it is a standby, or default_transaction_read_only is on")
	}
	var lacking string
	if err == nil {
		lacking, err = pgrights.Lacking(ctx, conn.Conn(), string(h.Schema), h.Roles)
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
