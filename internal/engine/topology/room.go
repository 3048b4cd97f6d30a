package topology

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/text/quantity"
	"jetmesh/internal/text/setting"
	"jetmesh/mesh"
)

// minTotalBytes is the smallest total size whose smallest stream still holds a few messages of 1 MiB.
const minTotalBytes = 128 << 20

// Divide returns the sizes at which all streams of a mesh reserve at most total bytes on
// one replica. The proportions are about those of the defaults. No size exceeds maxStream, unless that is 0.
func Divide(total, maxStream int64) (t mesh.Topology, err error) {
	if total < minTotalBytes {
		return t, check.Errorf("totalBytes", "must be at least %d, not %d", minTotalBytes, total)
	}
	capped := func(size int64) int64 { return min(size, cmp.Or(maxStream, size)) }
	t.MaxLedger = capped(total / 24)
	t.MaxDeadBytes = capped(total / 12)
	t.WebhookQueueBytes = t.MaxLedger
	t.WebhookFailureBytes = min(t.MaxLedger, maxAttemptsBytes)
	rest := total
	for _, cfg := range requiredStreams(t, mesh.Names{})[1:] { // all but the events stream
		rest -= cmp.Or(cfg.MaxBytes, min(t.MaxLedger, fallbackMaxBytes))
	}
	t.MaxBytes = capped(rest)
	return t, nil
}

// checkRoom returns an error if the account's limits leave no room for the missing streams, so that none is created.
// A server does not report its own max_file_store, nor what the replicas of streams reserve in an account without
// tiers, so a creation can still fail.
func (m *Manager) checkRoom(ctx context.Context, t mesh.Topology) error {
	if !m.bus.JS.Rights(ctx, m.bus.Log).AllowsAll(jetstream.DefaultAPIPrefix + "STREAM.CREATE." + m.bus.Names.EventsStream()) {
		return nil // the refused creation says more
	}
	// Ask before the lookups, so that a stream that another process creates meanwhile is not counted twice.
	account, err := m.bus.JS.AccountInfo(ctx)
	if err != nil {
		return fmt.Errorf("mesh: ask for JetStream's limits: %w", err)
	}
	replicas, err := m.newReplicas(ctx, t)
	if err != nil {
		return fmt.Errorf("mesh: look up streams: %w", err)
	}
	return m.roomFor(ctx, account, t, replicas)
}

// roomFor returns an error if the account cannot hold the missing streams with this number of replicas.
func (m *Manager) roomFor(ctx context.Context, account *jetstream.AccountInfo, t mesh.Topology, replicas int) error {
	tier, name, ok := natsconn.TierOf(account, replicas)
	if !ok {
		return fmt.Errorf("mesh: the NATS account has no tier %s with file storage: have it added, or set %s to a tier that the account has",
			name, setting.Name("Topology.Replicas", "--replicas"))
	}
	limits, of, copies := tier.Limits, "the NATS account", int64(replicas)
	if name != "" {
		// A tier's limit is for one replica.
		of = "tier " + name + " of the NATS account"
		copies = 1
	}
	var streams int
	var needed int64
	asked := requiredStreams(t, m.bus.Names)
	for i, cfg := range m.streamsOfUser(ctx, m.sizesToCreate(ctx, t)) {
		if _, err := m.bus.JS.Stream(ctx, cfg.Name); !errors.Is(err, jetstream.ErrStreamNotFound) {
			continue
		}
		if limits.MaxBytesRequired && cfg.MaxBytes == 0 {
			cfg.MaxBytes = min(withDefaults(t).MaxLedger, fallbackMaxBytes)
		}
		if limit := limits.StoreMaxStreamBytes; limit > 0 && cfg.MaxBytes > limit {
			if asked[i].MaxBytes > 0 {
				return fmt.Errorf("mesh: %s allows a stream %d bytes (disk_max_stream_bytes), and %s is to have %d: give a smaller size", of, limit, cfg.Name, cfg.MaxBytes)
			}
			cfg.MaxBytes = limit
		}
		if m.takesWhatIsLeft(asked[i]) {
			cfg.MaxBytes = min(cfg.MaxBytes, minTotalBytes/32)
		}
		streams++
		needed += cfg.MaxBytes
	}
	if limits.MaxStreams > 0 && tier.Streams+streams > limits.MaxStreams {
		return fmt.Errorf("mesh: %s allows %s and has %d, and the mesh needs %d more: have max_streams raised",
			of, quantity.Of(limits.MaxStreams, "stream"), tier.Streams, streams)
	}
	if free := max(limits.MaxStore-int64(tier.ReservedStore), 0) / copies; limits.MaxStore > 0 && needed > free {
		remedy := "have its storage limit raised"
		if streams == len(asked) && free >= minTotalBytes {
			remedy += fmt.Sprintf(", or run `jetmesh topology apply --total-bytes %d`", free)
		}
		return fmt.Errorf("mesh: the missing streams need %d bytes, and %s has room for %d: %s", needed, of, free, remedy)
	}
	return nil
}

// roomToReplicate returns an error if the account cannot hold three replicas of few, which are some of the mesh's
// streams all. As in [Manager.checkRoom], a change can still fail.
func roomToReplicate(account *jetstream.AccountInfo, all, few []*jetstream.StreamInfo) error {
	tier, name, ok := natsconn.TierOf(account, SafeReplicas)
	if !ok {
		return fmt.Errorf("the NATS account has no tier %s with file storage: have it added", name)
	}
	needed := int64(tier.ReservedStore) // counts one replica of each stream
	if name == "" {
		needed += sizeOf(all) * (SafeReplicas - 1)
	} else {
		needed += sizeOf(few)
		if limit := tier.Limits.MaxStreams; limit > 0 && tier.Streams+len(few) > limit {
			return fmt.Errorf("tier %s of the NATS account allows %s: have max_streams raised", name, quantity.Of(limit, "stream"))
		}
	}
	if limit := tier.Limits.MaxStore; limit > 0 && needed > limit {
		return fmt.Errorf("with three replicas the NATS account needs %d bytes, and may have %d: have its storage limit raised, or make the streams smaller", needed, limit)
	}
	return nil
}

// sizeOf returns the bytes that one replica of each stream reserves.
func sizeOf(streams []*jetstream.StreamInfo) (total int64) {
	for _, s := range streams {
		total += max(s.Config.MaxBytes, 0)
	}
	return total
}
