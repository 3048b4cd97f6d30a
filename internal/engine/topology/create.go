package topology

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/jsx/natsconn"
	"jetmesh/mesh/meshtype"
)

// manyConsumers is the consumer limit of the mesh's streams. A server allows 1,000 on a stream
// that says nothing, of which each subscription takes one, and each reader.
const manyConsumers = 100_000

// codeManyConsumers is the refusal of a stream that allows more consumers than the account.
const codeManyConsumers = 10026

func tooManyConsumers(err error) bool {
	api := (*jetstream.APIError)(nil)
	return errors.As(err, &api) && api.ErrorCode == codeManyConsumers
}

// requiredSize is given to a stream that its message count bounds, where the account wants a size for every stream.
const requiredSize = 128 << 20

// createStream makes a stream, and lowers defaults that exceed a limit. The values that t sets, given in asked, are not lowered.
func (m *Manager) createStream(ctx context.Context, t meshtype.Topology, asked, cfg jetstream.StreamConfig) (_ jetstream.Stream, err error) {
	if t.Replicas == 0 {
		if cfg.Replicas, err = m.existingReplicas(ctx); err != nil {
			return nil, err
		}
	}
	cfg.MaxConsumers = manyConsumers
	for {
		s, err := m.bus.JS.CreateStream(ctx, cfg)
		again := false
		if tooManyConsumers(err) {
			again, cfg.MaxConsumers = cfg.MaxConsumers != 0, 0
		}
		if _, is := natsconn.RefusedWith(err, codeMaxBytesRequired); is {
			again = natsconn.Lower(&cfg.MaxBytes, min(withDefaults(t).MaxLedger, requiredSize))
		}
		if _, is := natsconn.RefusedWith(err, codeStreamTooLarge); is && asked.MaxBytes == 0 {
			limits, err := m.bus.JS.AccountLimits(ctx)
			if err != nil {
				return nil, err
			}
			again = natsconn.Lower(&cfg.MaxBytes, limits.MaxStreamBytes)
		}
		if text, is := natsconn.RefusedWith(err, codeInvalidStream); is && strings.Contains(err.Error(), "server limit") &&
			(t.DedupeWindow == 0 || cfg.Name != m.bus.Names.EventsStream()) {
			window, _ := time.ParseDuration(text)
			again = natsconn.Lower(&cfg.Duplicates, window)
		}
		if !again {
			return s, err
		}
	}
}

// existingReplicas is the number of replicas of the mesh's first stream that exists, or 1.
func (m *Manager) existingReplicas(ctx context.Context) (int, error) {
	for _, cfg := range firstStreams(meshtype.Topology{}, m.bus.Names) {
		s, err := m.bus.JS.Stream(ctx, cfg.Name)
		if err == nil {
			return s.CachedInfo().Config.Replicas, nil
		}
		if !errors.Is(err, jetstream.ErrStreamNotFound) {
			return 0, err
		}
	}
	return 1, nil
}

// allowConsumers raises the limit of a stream that was made without one, if the account allows that.
func (m *Manager) allowConsumers(ctx context.Context, stream string) error {
	err := m.bus.JS.SetStreamFields(ctx, stream, map[string]int64{"max_consumers": manyConsumers})
	if _, sizeless := natsconn.RefusedWith(err, codeMaxBytesRequired); err != nil && !sizeless && !tooManyConsumers(err) {
		return fmt.Errorf("mesh: raise max_consumers of stream %s: %w", stream, err)
	}
	return nil
}

// The mesh asks for its defaults first, since programs of the first release compare them exactly. Only when the server
// refuses does it ask for less. A server tells its own limits nowhere but at the end of that refusal.

// Codes by which the server refuses a stream or a consumer.
const (
	codeInvalidStream    = 10052
	codeMaxBytesRequired = 10113
	codeStreamTooLarge   = 10122
)
