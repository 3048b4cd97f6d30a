package topology

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
)

// minServerVersion is the oldest server that holds no known hole in the JetStream API's
// authorisation and loses no message at a consumer's edge.
const minServerVersion = "2.12.6"

// minMaxPayload is the least max_payload in bytes that leaves events room worth having.
const minMaxPayload = 64 << 10

// CheckServer returns an error when the server cannot be reached, is too old for a mesh, allows too little, or has no
// JetStream for this account. mesh.Mesh.CheckServer has the full contract.
func (m *Manager) CheckServer(ctx context.Context) error {
	switch {
	case m.bus.Conn.IsClosed():
		return fmt.Errorf("mesh: ask the server: %w", nats.ErrConnectionClosed)
	case !m.bus.Conn.IsConnected():
		return fmt.Errorf("mesh: ask the server: %w", nats.ErrDisconnected)
	}
	if v := m.bus.Conn.ConnectedServerVersion(); !bus.VersionAtLeast(v, minServerVersion) {
		return fmt.Errorf("mesh: nats-server %s is too old, %s or newer is needed", v, minServerVersion)
	}
	if limit := m.bus.Conn.MaxPayload(); limit < minMaxPayload {
		return fmt.Errorf("mesh: the server's max_payload is %d bytes, at least %d are needed", limit, minMaxPayload)
	}
	if _, err := m.bus.JS.AccountInfo(ctx); err != nil {
		if m.bus.Conn.ConnectedClusterName() != "" && (errors.Is(err, nats.ErrNoResponders) || bus.Unreachable(err)) {
			return fmt.Errorf("mesh: ask for JetStream's limits: %w: %w", bus.ErrNoLeader, err)
		}
		if errors.Is(err, nats.ErrNoResponders) || errors.Is(err, jetstream.ErrJetStreamNotEnabled) || errors.Is(err, jetstream.ErrJetStreamNotEnabledForAccount) {
			return fmt.Errorf("mesh: the server has no JetStream for this account, enable it in its configuration: %w", err)
		}
		return fmt.Errorf("mesh: ask for JetStream's limits: %w", err)
	}
	return nil
}
