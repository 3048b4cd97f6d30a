package bus

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"
	"go.opentelemetry.io/otel/trace"

	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/mesh"
)

// A Bus is a mesh's connection to NATS, with the names, log, clock and tracer that every layer above it uses.
// It is safe for concurrent use.
type Bus struct {
	Conn     *nats.Conn
	JS       *natsconn.JS
	Names    mesh.Names
	Log      zerolog.Logger
	Instance string        // names this process in the delivery log
	Service  string        // names the program that this process runs
	Role     mesh.Role     // "" if not configured
	Tenant   string        // the header of mesh.Defaults; "" if none
	Tuning   tuning.Values // may be changed until the mesh is first used
	// Database takes the reports of lasting errors while NATS cannot. It may be nil, and may be set until the mesh runs.
	Database lasterror.Database
	// PartOf is the Instance of the application's mesh, if jetmesh has made this one beside it.
	PartOf string

	mesh         *mesh.Mesh
	warnedOfLink atomic.Bool
}

// New makes the bus of a mesh.
func New(m *mesh.Mesh) *Bus {
	cfg := m.Config()
	return &Bus{
		Conn: m.Conn(), JS: natsconn.Of(m.JetStream()), Names: m.Names, Log: *m.Logger(), Instance: cfg.Instance, Service: cfg.Service,
		Role: cfg.Role, Tenant: cfg.Defaults.Tenant, Tuning: tuning.Default(), mesh: m,
	}
}

// Tracer is [mesh.Mesh.Tracer].
func (b *Bus) Tracer() trace.Tracer { return b.mesh.Tracer() }

// RoleOr returns the configured role, or otherwise if none is set.
func (b *Bus) RoleOr(otherwise mesh.Role) mesh.Role { return cmp.Or(b.Role, otherwise) }

// DocumentTimeout limits one request to NATS, even if the caller's deadline is later.
const DocumentTimeout = 3 * time.Second
