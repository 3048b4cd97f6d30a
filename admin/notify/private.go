package notify

import (
	"context"

	"jetmesh/admin/internal/verdict"
	"jetmesh/internal/engine/sibling"
	"jetmesh/mesh"
)

// private serves the admin server. Package admin/internal/notifyaccess describes its methods.
type private struct{}

func init() { sibling.Notify = private{} }

func (private) HideFields(n *Notifier, current func(context.Context) hideFunc) {
	n.hiddenFields = current
}

func (private) NameOutboxes(n *Notifier, bySource func() map[string]string) { n.outboxNames = bySource }

func (private) AlertOn(n *Notifier, current func(context.Context) verdict.Verdict) {
	n.verdict = current
}

func (private) ForgetOutbox(ctx context.Context, n *Notifier, source string) error {
	return n.forgetOutbox(ctx, source)
}

func (private) ErasureSteps(ctx context.Context, m *mesh.Mesh, aggregateType, aggregateID string, sources []string, covers func(*Notification) bool) (steps []func() error, err error) {
	e := erasure{Mesh: m, AggregateType: aggregateType, AggregateID: aggregateID, Sources: sources, Covers: covers}
	keys, err := e.find(ctx)
	for _, key := range keys {
		steps = append(steps, func() error { return e.erase(ctx, key) })
	}
	return steps, err
}
