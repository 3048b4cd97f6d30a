package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/obs/version"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/ownpool"
	"jetmesh/internal/pg/pgrights"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A Checker decides whether a process is ready. After the first check, only SetDB may change a field.
type Checker struct {
	DB     *pgxpool.Pool // nil if Postgres is not needed
	Schema outbox.Schema
	Roles  []string          // roles whose grants the database user must have: "relay", "saga" or "admin"
	Conn   func() *nats.Conn // returns the NATS connection, or nil while there is none; nil if NATS is not needed
	Mesh   func() *mesh.Mesh // returns the mesh whose streams must exist, or nil; may be nil
	More   func() []string   // returns further reasons why the process is not ready; may be nil
	Note   func() string     // returns a line for the answer of a ready process, or ""; may be nil
	Logger zerolog.Logger

	mu          sync.Mutex
	checkedAt   time.Time
	reasons     []string  // why the process was not ready at checkedAt
	streamsOKAt time.Time // when all streams were last found usable
}

// SetDB replaces DB, for a process that opens its pool while it may be probed.
func (h *Checker) SetDB(db *pgxpool.Pool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.DB = db
}

const notConnected = "NATS is not connected"

// Alive is the body of /livez.
const Alive = "alive\n"

// Metrics returns the handler of /metrics.
func Metrics(from prometheus.Gatherer) http.Handler {
	return promhttp.HandlerFor(from, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError, MaxRequestsInFlight: 4})
}

var program = sync.OnceValue(func() string { return version.Read().String() })

// Readyz returns the status and the body of /readyz. The last line is the program's version.
func (h *Checker) Readyz() (status int, body string) {
	status, lines := http.StatusServiceUnavailable, h.NotReady()
	if len(lines) == 0 {
		status = http.StatusOK
		lines = []string{"ready"}
		if h.Note != nil {
			if note := h.Note(); note != "" {
				lines = append(lines, note)
			}
		}
	}
	return status, strings.Join(lines, "\n") + "\n" + program() + "\n"
}

// NotReady lists why the process is not ready, cached for up to a second. A standby relay is ready.
func (h *Checker) NotReady() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.checkedAt) < time.Second {
		return h.reasons
	}
	h.reasons = nil
	if h.Conn == nil {
		// This process needs only Postgres.
	} else if nc := h.Conn(); nc == nil || !nc.IsConnected() {
		h.reasons = append(h.reasons, notConnected)
	} else if err := h.checkStreams(); err != nil {
		h.reasons = append(h.reasons, err.Error())
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if err := h.checkSchema(ctx); err != nil {
		h.reasons = append(h.reasons, err.Error())
	}
	if h.More != nil {
		for _, reason := range h.More() {
			if !slices.Contains(h.reasons, reason) {
				h.reasons = append(h.reasons, reason)
			}
		}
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
func (h *Checker) checkStreams() error {
	if h.Mesh == nil || time.Since(h.streamsOKAt) < streamCheckInterval {
		return nil
	}
	m := h.Mesh()
	if m == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	err := engine.Of(m).Topology.CheckStreams(ctx)
	if missing := (*meshtype.TopologyError)(nil); errors.As(err, &missing) {
		h.streamsOKAt = time.Time{} // a missing stream is reported at once, without waiting for a leader election
		return fmt.Errorf("%w; if NATS has lost its store, run `jetmesh recover` instead, which also does the work of `jetmesh topology restore`", err)
	}
	if err != nil && time.Since(h.streamsOKAt) < electionGrace {
		h.Logger.Debug().Err(err).Msg("look at the streams")
		return nil
	}
	if err != nil {
		return fmt.Errorf("JetStream is unavailable: %w; check the NATS servers, of a cluster two must run", err)
	}
	if err := engine.Of(m).Topology.CheckRights(ctx); err != nil {
		return err
	}
	h.streamsOKAt = time.Now()
	return nil
}

// checkSchema checks the connection, migrations and grants. It hides the details of connection errors, because probes
// are unauthenticated.
func (h *Checker) checkSchema(ctx context.Context) error {
	away := func(err error) error {
		return errors.New(cmp.Or(pgrights.DescribeDenial(err), "the database does not answer"))
	}
	if h.DB == nil {
		return nil
	}
	db, release := ownpool.Borrow(h.DB)
	defer release()
	conn, err := db.Acquire(ctx)
	if err != nil {
		return away(err)
	}
	defer conn.Release()
	err = h.Schema.ValidateMigrations(ctx, conn.Conn())
	if err == nil {
		err = CheckWritable(ctx, conn, h.DB, db)
	}
	if errors.Is(err, ErrReadOnly) {
		return err
	}
	var lacking string
	if err == nil {
		lacking, err = pgrights.MissingGrants(ctx, conn.Conn(), string(h.Schema), h.Roles)
	}
	if lacking != "" {
		return errors.New("the database user lacks grants: " + lacking)
	}
	if wrong := (*store.SchemaError)(nil); err == nil || errors.As(err, &wrong) {
		return err
	}
	h.Logger.Debug().Err(err).Msg("ask Postgres whether the process is ready")
	return away(err)
}

// ErrReadOnly is the reason why a process with a read-only database is not ready.
var ErrReadOnly = errors.New("the database is read-only: it is a standby, or default_transaction_read_only is on")

// CheckWritable asks db whether it takes writes. If not, it resets the pools and returns [ErrReadOnly].
func CheckWritable(ctx context.Context, db rowQuerier, pools ...*pgxpool.Pool) error {
	var readOnly bool
	err := db.QueryRow(ctx, `select current_setting('transaction_read_only')::bool`, pgx.QueryExecModeExec).Scan(&readOnly)
	if err != nil || !readOnly {
		return err
	}
	for _, pool := range pools {
		pool.Reset() // open sessions would stay read-only after the database becomes writable
	}
	return ErrReadOnly
}

type rowQuerier interface {
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}
