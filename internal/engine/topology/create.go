package topology

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// maxConsumers is the consumer limit of the mesh's streams. The server's default is 1,000, and each subscription and
// each reader uses one.
const maxConsumers = 100_000

// codeTooManyConsumers is the error code for a stream whose consumer limit exceeds the account's.
const codeTooManyConsumers = 10026

func tooManyConsumers(err error) bool {
	api := (*jetstream.APIError)(nil)
	return errors.As(err, &api) && api.ErrorCode == codeTooManyConsumers
}

// fallbackMaxBytes is the max_bytes of a stream that is limited only by message count, if the account requires
// max_bytes.
const fallbackMaxBytes = 128 << 20

// createStream creates a stream, lowering any default that exceeds a server limit. It never lowers the explicit
// settings in asked.
func (m *Manager) createStream(ctx context.Context, t mesh.Topology, asked, cfg jetstream.StreamConfig) (_ jetstream.Stream, err error) {
	if cfg.Replicas, err = m.newReplicas(ctx, t); err != nil {
		return nil, err
	}
	cfg.MaxConsumers = maxConsumers
	if cfg.Name == m.versionedStream() {
		cfg.Metadata = withCurrentVersion(nil)
	}
	cfg.Metadata = WithGivenReplicas(m.bus.Names, cfg, t.Replicas)
	for {
		s, err := m.bus.JS.CreateStream(ctx, cfg)
		again := false
		if isStandalone(err) && t.Replicas == 0 { // a leaf node looks like a cluster
			again = natsconn.LowerLimit(&cfg.Replicas, 1)
		}
		if tooManyConsumers(err) {
			again = cfg.MaxConsumers != 0
			cfg.MaxConsumers = 0
		}
		if _, is := natsconn.RefusedWith(err, codeMaxBytesRequired); is {
			again = natsconn.LowerLimit(&cfg.MaxBytes, min(withDefaults(t).MaxLedger, fallbackMaxBytes))
		}
		if _, is := natsconn.RefusedWith(err, codeStreamTooLarge); is && asked.MaxBytes == 0 {
			limits, err := m.bus.JS.AccountLimits(ctx)
			if err != nil {
				return nil, err
			}
			again = natsconn.LowerLimit(&cfg.MaxBytes, limits.MaxStreamBytes)
		}
		if text, is := natsconn.RefusedWith(err, codeInvalidStream); is && strings.Contains(err.Error(), "server limit") &&
			(t.DedupeWindow == 0 || cfg.Name != m.bus.Names.EventsStream()) {
			window, _ := time.ParseDuration(text)
			again = natsconn.LowerLimit(&cfg.Duplicates, window)
		}
		if bus.HasNoStorage(err) && m.takesWhatIsLeft(asked) && cfg.MaxBytes > minFittedBytes {
			again = natsconn.LowerLimit(&cfg.MaxBytes, cfg.MaxBytes/3*2) // a half could leave nothing of a round amount
			cfg.Metadata = map[string]string{fittedKey: strconv.FormatInt(cfg.MaxBytes, 10)}
		}
		if !again {
			return s, err
		}
	}
}

// takesWhatIsLeft reports whether a stream may be smaller than its default, so that a mesh fits where release 0.8 did.
func (m *Manager) takesWhatIsLeft(asked jetstream.StreamConfig) bool {
	hooks := hookstream.Of(m.bus.Names)
	return asked.MaxBytes == 0 && (asked.Name == hooks.Queues() || asked.Name == hooks.Failures())
}

const minFittedBytes = 64 << 10

// fittedKey is the entry of a stream's metadata that has the size which it got for lack of room.
const fittedKey = "jetmesh.fitted"

// IsFitted reports whether a stream still has the size which it got for lack of room.
func IsFitted(cfg jetstream.StreamConfig) bool {
	return cfg.Metadata[fittedKey] == strconv.FormatInt(cfg.MaxBytes, 10)
}

// allowConsumers raises the consumer limit of a stream that was made without one, if the account allows that.
func (m *Manager) allowConsumers(ctx context.Context, stream string) error {
	err := m.bus.JS.SetStreamFields(ctx, stream, map[string]any{"max_consumers": maxConsumers})
	if _, sizeless := natsconn.RefusedWith(err, codeMaxBytesRequired); err != nil && !sizeless && !tooManyConsumers(err) {
		return fmt.Errorf("mesh: raise max_consumers of stream %s: %w", stream, err)
	}
	return nil
}

// The mesh requests its defaults first, and lowers them only if the server refuses. A server reveals its own limits only
// at the end of that error's text.

// Codes by which the server refuses a stream or a consumer.
const (
	codeInvalidStream    = 10052
	codeMaxBytesRequired = 10113
	codeStreamTooLarge   = 10122
)
