package service

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine"
	"jetmesh/internal/identity"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/internal/roles"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// runRelay runs the relay on one connection.
func (s *Service) runRelay(ctx context.Context, nc *nats.Conn) error {
	m, err := s.newMesh(nc, mesh.RoleRelay)
	if err != nil {
		return err
	}
	relay, err := outbox.NewRelay(s.db.Load(), m, s.cfg.RelayConfig)
	if err != nil {
		return err
	}
	if s.cfg.RelayNATSURL == s.cfg.NATSURL && nc.IsConnected() {
		if err := engine.Of(m).Topology.CheckRights(ctx); err != nil {
			return fmt.Errorf("service: the user of NATSURL cannot run the relay, set RelayNATSURL: %w", err)
		}
	}
	defer s.relay.Store(nil)
	return roles.Relay(ctx, relay, m, s.monitor, func() { s.relay.Store(m) })
}

// settleTimeout bounds the wait for the relay at shutdown. The next relay settles the rows that are left.
const settleTimeout = 5 * time.Second

// awaitSettled waits until this process's active relay has applied the outcomes that are stored by now.
func (s *Service) awaitSettled(ctx context.Context) {
	m := s.relay.Load()
	if m == nil || !m.Conn().IsConnected() || !s.monitor.Relay.Load().Stats().Active {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	var source string
	err := readcommitted.DB{Pool: s.ownDB.Load()}.QueryRow(ctx, s.cfg.Schema.SQL(identity.SelectSource)).Scan(&source)
	if err != nil {
		return
	}
	var last uint64 // the delivery of the last of those outcomes; other processes may go on storing more
	for range retry.NowAndEvery(ctx, 20*time.Millisecond) {
		durable, err := m.JetStream().Consumer(ctx, m.Names.OutcomesStream(), m.Names.OutcomesDurable(source))
		if err != nil {
			return
		}
		info := durable.CachedInfo()
		if last == 0 {
			last = info.Delivered.Consumer + info.NumPending
		}
		if info.AckFloor.Consumer >= last || info.NumPending == 0 && info.NumAckPending == 0 {
			return
		}
	}
}
