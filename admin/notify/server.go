package notify

import (
	"context"

	"jetmesh/admin/internal/verdict"
	"jetmesh/mesh"
)

// The admin server connects its notifier with these functions.

// HideFields makes messages leave out the values of hidden fields. Call it before Run.
func (n *Notifier) HideFields(current func(context.Context) hideFunc) { n.hiddenFields = current }

// NameOutboxes makes alerts use the names of the directory of outboxes. Call it before Run.
func (n *Notifier) NameOutboxes(bySource func() map[string]string) { n.outboxNames = bySource }

// AlertOn gives the source outbox.unhealthy the causes of the overview. Call it before Run.
func (n *Notifier) AlertOn(current func(context.Context) verdict.Verdict) { n.verdict = current }

// ErasureSteps returns a step for each document that holds error texts of an aggregate. sources are the ids of its
// outbox, and covers reports whether a notification is about it.
func ErasureSteps(ctx context.Context, m *mesh.Mesh, aggregateType, aggregateID string, sources []string, covers func(*Notification) bool) (steps []func() error, err error) {
	e := erasure{Mesh: m, AggregateType: aggregateType, AggregateID: aggregateID, Sources: sources, Covers: covers}
	keys, err := e.find(ctx)
	for _, key := range keys {
		steps = append(steps, func() error { return e.erase(ctx, key) })
	}
	return steps, err
}
