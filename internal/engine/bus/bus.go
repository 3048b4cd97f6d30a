package bus

import (
	"cmp"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/mesh/meshtype"
)

// A Bus is a mesh's connection to NATS, with the names, log, clock and tracer that every layer above it uses.
// It is safe for concurrent use.
type Bus struct {
	Conn     *nats.Conn
	JS       *natsconn.JS
	Names    meshtype.Names
	Log      zerolog.Logger
	Instance string        // names this process in the delivery log
	Service  string        // names the program that this process runs
	Role     meshtype.Role // "" if not configured
	Tenant   string        // the header of mesh.Defaults; "" if none
	Tuning   tuning.Values // may be changed until the mesh is first used
	// Database takes the reports of lasting errors while NATS cannot. It may be nil, and may be set until the mesh runs.
	Database lasterror.Database
	// PartOf is the Instance of the application's mesh, if jetmesh has made this one beside it.
	PartOf string

	clock   clock
	tracing tracing

	warnedOfLink atomic.Bool
}

// Config is the part of mesh.Config that a [Bus] needs, with the defaults filled in.
type Config struct {
	Domain         string
	Instance       string
	Service        string
	Role           meshtype.Role
	Logger         zerolog.Logger
	TracerProvider trace.TracerProvider
}

// New makes a bus on a connection, which it never closes.
func New(nc *nats.Conn, names meshtype.Names, cfg Config) (*Bus, error) {
	js, err := natsconn.New(nc, cfg.Domain, func(d *natsconn.Denial) error { return (*meshtype.PermissionError)(d) })
	if err != nil {
		return nil, fmt.Errorf("mesh: open JetStream: %w", err)
	}
	b := &Bus{
		Conn: nc, JS: js, Names: names, Instance: cfg.Instance, Service: cfg.Service, Role: cfg.Role, Tuning: tuning.Default(),
		Log: cfg.Logger.With().Str("instance", cfg.Instance).Logger(),
	}
	js.SetHubLookup(b.recordedHubLimit)
	b.tracing.use(cfg.TracerProvider)
	return b, nil
}

// RoleOr returns the configured role, or otherwise if none is set.
func (b *Bus) RoleOr(otherwise meshtype.Role) meshtype.Role { return cmp.Or(b.Role, otherwise) }

// DocumentTimeout limits one request to NATS, even if the caller's deadline is later.
const DocumentTimeout = 3 * time.Second
