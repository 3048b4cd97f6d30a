package mesh

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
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
func (m *Mesh) createStream(ctx context.Context, t Topology, asked, cfg jetstream.StreamConfig) (_ jetstream.Stream, err error) {
	if t.Replicas == 0 {
		if cfg.Replicas, err = m.existingReplicas(ctx); err != nil {
			return nil, err
		}
	}
	cfg.MaxConsumers = manyConsumers
	for {
		s, err := m.js.CreateStream(ctx, cfg)
		again := false
		if tooManyConsumers(err) {
			again, cfg.MaxConsumers = cfg.MaxConsumers != 0, 0
		}
		if _, is := refusedWith(err, codeMaxBytesRequired); is {
			again = lower(&cfg.MaxBytes, min(t.withDefaults().MaxLedger, requiredSize))
		}
		if _, is := refusedWith(err, codeStreamTooLarge); is && asked.MaxBytes == 0 {
			limits, err := m.accountLimits(ctx)
			if err != nil {
				return nil, err
			}
			again = lower(&cfg.MaxBytes, limits.MaxStreamBytes)
		}
		if text, is := refusedWith(err, codeInvalidStream); is && strings.Contains(err.Error(), "server limit") &&
			(t.DedupeWindow == 0 || cfg.Name != m.Names.EventsStream()) {
			window, _ := time.ParseDuration(text)
			again = lower(&cfg.Duplicates, window)
		}
		if !again {
			return s, err
		}
	}
}

// existingReplicas is the number of replicas of the mesh's first stream that exists, or 1.
func (m *Mesh) existingReplicas(ctx context.Context) (int, error) {
	for _, cfg := range (Topology{}).firstStreams(m.Names) {
		s, err := m.js.Stream(ctx, cfg.Name)
		if err == nil {
			return s.CachedInfo().Config.Replicas, nil
		}
		if !errors.Is(err, jetstream.ErrStreamNotFound) {
			return 0, err
		}
	}
	return 1, nil
}

// compareOwnStream is compareStream with the differences that some of the mesh's streams may have.
func (m *Mesh) compareOwnStream(want, got jetstream.StreamConfig) error {
	switch want.Name {
	case m.Names.AuditStream():
		want.MaxAge = cmp.Or(want.MaxAge, got.MaxAge) // compared only where it is set, like a size
	case "KV_" + m.Names.FloorsBucket():
		want.MaxBytes = 0 // the first release made it without a limit
	}
	if want.Name != m.Names.EventsStream() {
		want.Duplicates = min(want.Duplicates, got.Duplicates) // the server may allow less
	}
	return compareStream(want, got)
}

// allowConsumers raises the limit of a stream that was made without one, if the account allows that.
func (m *Mesh) allowConsumers(ctx context.Context, stream string) error {
	err := m.updateStream(ctx, stream, map[string]int64{"max_consumers": manyConsumers})
	if _, sizeless := refusedWith(err, codeMaxBytesRequired); err != nil && !sizeless && !tooManyConsumers(err) {
		return fmt.Errorf("mesh: raise max_consumers of stream %s: %w", stream, err)
	}
	return nil
}

// updateStream sets fields of a stream's configuration. The others stay as the server has them, also those that this client does not know.
func (m *Mesh) updateStream(ctx context.Context, stream string, fields map[string]int64) error {
	var answer struct {
		Error  *jetstream.APIError        `json:"error"`
		Config map[string]json.RawMessage `json:"config"`
	}
	ask := func(what string, data []byte) error {
		msg, err := m.request(ctx, jsAPI+"STREAM."+what+"."+stream, data)
		if err == nil {
			err = json.Unmarshal(msg.Data, &answer)
		}
		if err == nil && answer.Error != nil {
			err = answer.Error
		}
		return err
	}
	if err := ask("INFO", nil); err != nil {
		return err
	}
	for name, value := range fields {
		answer.Config[name] = json.RawMessage(fmt.Sprint(value))
	}
	data, err := json.Marshal(answer.Config)
	if err != nil {
		return err
	}
	return ask("UPDATE", data)
}
