package notifyaccess

import (
	"context"

	"jetmesh/admin/internal/verdict"
	"jetmesh/admin/notify"
	"jetmesh/internal/engine/sibling"
	"jetmesh/mesh"
)

// Private is implemented in admin/notify/private.go.
var Private = sibling.Notify.(interface {
	// HideFields makes messages leave out the values of hidden fields. Call it before Run.
	HideFields(n *notify.Notifier, current func(context.Context) func(source, text string) string)
	// NameOutboxes makes alerts use the names of the directory of outboxes. Call it before Run.
	NameOutboxes(n *notify.Notifier, bySource func() map[string]string)
	// AlertOn gives the source outbox.unhealthy the causes of the overview. Call it before Run.
	AlertOn(n *notify.Notifier, current func(context.Context) verdict.Verdict)
	// ForgetOutbox deletes the findings of a retired outbox, so that its incidents end.
	ForgetOutbox(ctx context.Context, n *notify.Notifier, source string) error
	// ErasureSteps returns a step for each document that holds error texts of an aggregate. sources are the ids of its
	// outbox, and covers reports whether a notification is about it.
	ErasureSteps(ctx context.Context, m *mesh.Mesh, aggregateType, aggregateID string, sources []string, covers func(*notify.Notification) bool) ([]func() error, error)
})
