package upkeep

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// A copyState is the state of a stream's copy on the target.
type copyState int

const (
	copyAbsent     copyState = iota
	copyUnfinished           // left by an earlier run, and not written to since
	copyComplete
)

const (
	restoreStallTimeout = 6 * time.Second // a server abandons a restore after 5 s without a chunk
	targetReadyTimeout  = time.Minute     // time for a cluster to elect leaders and place restored durables

	codeNameInUse = 10130 // "stream name already in use, cannot restore"
)

// ensureCopy copies a stream unless the target already has a complete copy.
func ensureCopy(ctx context.Context, m, to *mesh.Mesh, s streamState, replicas int) error {
	state, err := inspectCopy(ctx, to, s)
	if err != nil || state == copyComplete {
		return err
	}
	if state == copyAbsent {
		// A cluster keeps the name of a failed restore reserved, even if no stream was created.
		err := copyStream(ctx, m, to, s, replicas)
		if api, ok := errors.AsType[*jetstream.APIError](err); !ok || api.ErrorCode != codeNameInUse {
			return err
		}
	}
	if err := retry.Sleep(ctx, restoreStallTimeout); err != nil { // the earlier restore may still be open
		return err
	}
	if state, err = inspectCopy(ctx, to, s); err != nil || state == copyComplete {
		return err
	}
	// The client's DeleteStream would report a denial as a timeout.
	if _, err := snapshotStep(ctx, to, jetstream.DefaultAPIPrefix+"STREAM.DELETE."+s.Config.Name, nil); err != nil && !errors.Is(err, jetstream.ErrStreamNotFound) {
		return fmt.Errorf("delete the unfinished copy: %w", err)
	}
	return copyStream(ctx, m, to, s, replicas)
}

// inspectCopy compares a stream with the target's stream of the same name. It fails if that stream is not a copy, or
// has been used.
func inspectCopy(ctx context.Context, to *mesh.Mesh, s streamState) (copyState, error) {
	there, err := awaitStream(ctx, to, s.Config.Name, func(streamState) bool { return true })
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		return copyAbsent, nil
	}
	if err != nil {
		return 0, err
	}
	ackedSince := func(d *jetstream.ConsumerInfo) bool {
		return there.durable(d.Name).AckFloor.Consumer < d.AckFloor.Consumer
	}
	if there.matches(s) && !slices.ContainsFunc(s.durables, ackedSince) {
		return copyComplete, nil
	}
	// Restored messages keep their times, so they are older than the copy.
	written := there.State.LastSeq > s.State.LastSeq || there.State.Msgs > 0 && there.State.LastTime.After(there.Created)
	if written || slices.ContainsFunc(there.durables, hasWaitingPulls) || !natsconn.SameOrCopyOf(there.StreamInfo, s.Created) {
		return 0, changeErrorf("the new NATS has a stream %s that is not a copy of the current one: begin with an empty store, without `jetmesh topology apply`", s.Config.Name)
	}
	return copyUnfinished, nil
}

// awaitStream polls a stream until it has a leader and ready returns true.
func awaitStream(ctx context.Context, m *mesh.Mesh, name string, ready func(streamState) bool) (streamState, error) {
	for b, began := retry.Start(20*time.Millisecond, time.Second), time.Now(); ; b.Wait(ctx) {
		var s streamState
		stream, err := m.JetStream().Stream(ctx, name)
		if err == nil {
			s.StreamInfo = stream.CachedInfo()
			s.durables, err = durablesOf(ctx, m, name)
		}
		late := ctx.Err() != nil || time.Since(began) > targetReadyTimeout
		switch {
		case err == nil && ready(s):
			return s, nil
		case err == nil && late:
			return s, fmt.Errorf("mesh: the copy of stream %s lacks messages or durables: run the command again", name)
		case err != nil && (late || !bus.Unreachable(err)):
			return s, fmt.Errorf("mesh: look up stream %s on the new NATS: %w", name, err)
		}
	}
}

// matches reports whether the copy s has the original's last sequence and all of its durables.
func (s streamState) matches(original streamState) bool {
	return s.State.LastSeq == original.State.LastSeq && !slices.ContainsFunc(original.durables, func(d *jetstream.ConsumerInfo) bool { return s.durable(d.Name) == nil })
}

func (s streamState) durable(name string) *jetstream.ConsumerInfo {
	if i := slices.IndexFunc(s.durables, func(d *jetstream.ConsumerInfo) bool { return d.Name == name }); i >= 0 {
		return s.durables[i]
	}
	return nil
}
