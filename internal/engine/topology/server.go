package topology

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/natsx/natsrights"
	"jetmesh/mesh"
)

// minServerVersion is the oldest server with no known authorization hole in the JetStream API and no known message loss
// in consumers.
const minServerVersion = "2.12.6"

// minMaxPayload is the smallest max_payload, in bytes, that leaves useful room for events.
const minMaxPayload = 64 << 10

// CheckServer returns an error if the server is unreachable, is too old, has too small a max_payload, or has no
// JetStream for this account. In a cluster it checks only the connected server.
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
		domain := m.bus.JS.Domain()
		if denied, ok := errors.AsType[*mesh.PermissionError](err); ok && natsrights.Plain(denied.Subject) != denied.Subject {
			return fmt.Errorf("%w; a leaf node's users need those of `jetmesh topology permissions --nats-domain %s`", err, strings.Split(denied.Subject, ".")[1])
		}
		if m.bus.Conn.ConnectedClusterName() != "" && (errors.Is(err, nats.ErrNoResponders) || bus.Unreachable(err)) {
			return fmt.Errorf("mesh: ask for JetStream's limits: %w: %w", bus.ErrNoLeader, err)
		}
		if errors.Is(err, nats.ErrNoResponders) || errors.Is(err, jetstream.ErrJetStreamNotEnabled) || errors.Is(err, jetstream.ErrJetStreamNotEnabledForAccount) {
			if domain != "" {
				return fmt.Errorf("mesh: JetStream domain %q does not answer: compare %s with `domain` in the hub's jetstream block, "+
					"and check the leaf node's link: %w", domain, domainSetting(), err)
			}
			return fmt.Errorf("mesh: the server has no JetStream for this account, enable it in its configuration; "+
				"on a leaf node, set `domain` in the hub's jetstream block, and %s to the same: %w", domainSetting(), err)
		}
		return fmt.Errorf("mesh: ask for JetStream's limits: %w", err)
	}
	return nil
}
