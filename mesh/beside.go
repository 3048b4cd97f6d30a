package mesh

import (
	"fmt"
	"slices"

	"github.com/google/uuid"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/obs/logging"
)

func (private) Beside(m *Mesh, purpose string, log zerolog.Logger) (*Mesh, error) {
	cfg := m.cfg
	// With the same Instance, the meshes would overwrite each other's record in the list of processes.
	cfg.Instance = fmt.Sprintf("%s-%s-%.8s", bounds.Clip(cfg.Instance, 200), purpose, uuid.NewString())
	cfg.Logger = logging.Or(log, cfg.Logger)
	cfg.Slog = nil // Logger already writes to it
	second, err := New(m.Conn(), cfg)
	if err != nil {
		return nil, err
	}
	second.bus.PartOf = m.Instance()
	second.bus.Tuning = m.bus.Tuning
	return second, nil
}

func (private) Owns(m *Mesh, consumer, eventType string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.subs, func(s Subscription) bool {
		_, handles := s.routes[consume.Route{Consumer: consumer, EventType: eventType}]
		return handles && s.tap == ""
	})
}
