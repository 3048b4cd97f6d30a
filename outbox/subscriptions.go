package outbox

import (
	"context"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/mesh"
)

// These operations need only the operator's Mesh.

// PauseSubscription stops a subscription's deliveries until a future time, at most a year ahead, in all its processes and
// across restarts. Messages wait in the stream; once an owner lags by more than the relay's limit, its events wait in the
// outbox. Running handlers finish. After at most two seconds no handler starts, even for an event already fetched. An ordered
// subscription keeps its order. A new pause replaces the current one.
//
// The pause survives a recreated durable. If another client pauses or resumes the durable, the admin API restores the
// stored state. PauseSubscription returns [mesh.ErrNoSubscription] if there is no durable to pause.
func (o Operator) PauseSubscription(ctx context.Context, name string, until time.Time) error {
	_, err := engine.Of(o.Mesh).Registry.PauseSubscription(ctx, name, until, "")
	return err
}

// ResumeSubscription ends a pause. It does nothing if the subscription is not paused.
func (o Operator) ResumeSubscription(ctx context.Context, name string) error {
	_, err := engine.Of(o.Mesh).Registry.ResumeSubscription(ctx, name)
	return err
}

// SetSubscription changes the settings of a running subscription. Its processes drain for at most wait (default 2 min),
// then continue from the same position with the new settings. It returns a [*mesh.ChangeError] if a process does not
// stop in time. It needs the admin role, and is safe to call again after an error.
func (o Operator) SetSubscription(ctx context.Context, name string, to mesh.Settings, wait time.Duration) error {
	return engine.Of(o.Mesh).Registry.SetSubscription(ctx, name, to, wait)
}

// Blocked lists the aggregates of an ordered subscription that wait behind a retrying event, longest blocked first. It
// reads the failure records in NATS. The events that wait are in their outbox; see [Schema.HeldAggregates].
func (o Operator) Blocked(ctx context.Context, subscription string) ([]meshtype.BlockedKey, error) {
	return engine.Of(o.Mesh).Ledger.Blocked(ctx, subscription)
}

// ApplyTopology creates missing streams and buckets, and verifies the existing ones, as `jetmesh topology apply` does. Its
// error names each stream that differs. It needs the admin role.
func (o Operator) ApplyTopology(ctx context.Context, t mesh.Topology) error {
	return engine.Of(o.Mesh).Topology.ApplyTopology(ctx, t)
}
