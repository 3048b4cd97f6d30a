// Package hookstream names the two optional streams of webhook endpoints, and the rights to use them.
// A mesh that has the NATS permissions of the first release works without both.
package hookstream

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/jsx/natsconn"
)

// QueuePrefix begins the name of every queue; the id of a webhook endpoint follows.
const QueuePrefix = "hook_"

// Names are those of one mesh. They are stored: another spelling orphans the waiting events.
type Names struct{ prefix string }

// Of takes a mesh.Names.
func Of(mesh interface{ Prefix() string }) Names { return Names{mesh.Prefix()} }

// Queues is the stream with the events of every queue.
func (n Names) Queues() string { return strings.ToUpper(n.prefix) + "_HOOKS" }

// QueueSubject is where the events of a queue wait.
func (n Names) QueueSubject(name string) string {
	return n.prefix + ".hooks." + strings.TrimPrefix(name, QueuePrefix)
}

// Failures is the stream of failed requests, where successes do not push them out.
func (n Names) Failures() string { return strings.ToUpper(n.prefix) + "_WEBHOOK_FAILURES" }

// FailureSubject is where a failed request to an endpoint is logged.
func (n Names) FailureSubject(endpoint string) string {
	return n.prefix + ".webhook-failures." + endpoint
}

const api = jetstream.DefaultAPIPrefix

// SenderRights are the subjects that the role webhook publishes to.
func (n Names) SenderRights() []string {
	q := n.Queues()
	return []string{
		n.QueueSubject("*"), n.FailureSubject("*"),
		api + "STREAM.INFO." + n.Failures(), api + "STREAM.INFO." + q, api + "STREAM.MSG.GET." + q, api + "STREAM.MSG.DELETE." + q,
		api + "CONSUMER.CREATE." + q + ".>", api + "CONSUMER.INFO." + q + ".*", api + "CONSUMER.MSG.NEXT." + q + ".*", api + "CONSUMER.DELETE." + q + ".*",
	}
}

// AdminRights are the subjects that the role admin publishes to.
func (n Names) AdminRights() []string {
	rights := []string{n.QueueSubject("*"), n.FailureSubject("*")}
	for _, s := range []string{n.Queues(), n.Failures()} {
		rights = append(rights, api+"STREAM.*."+s, api+"STREAM.MSG.*."+s, api+"STREAM.LEADER.*."+s,
			api+"CONSUMER.*."+s, api+"CONSUMER.*."+s+".>", api+"CONSUMER.MSG.NEXT."+s+".*")
	}
	return rights
}

// IsRight reports whether a subject is among the rights to the two streams.
func (n Names) IsRight(subject string) bool {
	return slices.Contains(n.SenderRights(), subject) || slices.Contains(n.AdminRights(), subject)
}

// Usable reports whether one of the streams exists and this user may use it. js is that of a mesh.
func Usable(ctx context.Context, js jetstream.JetStream, stream string) (bool, error) {
	_, err := natsconn.Of(js).StreamIfAllowed(ctx, stream)
	if Unusable(err) {
		return false, nil
	}
	return err == nil, err
}

// Unusable reports whether a lookup failed because the stream is missing or denied.
func Unusable(err error) bool {
	return errors.Is(err, jetstream.ErrStreamNotFound) || errors.Is(err, nats.ErrPermissionViolation)
}
