package hookstream

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go/jetstream"
)

// QueuePrefix, followed by the id of a webhook endpoint, is the name of the endpoint's queue.
const QueuePrefix = "hook_"

// RouterPrefix begins the name of a subscription that copies a consumer's events to the queues.
const RouterPrefix = "webhook-router_"

// RouterTap is the name under which all routers are declared as taps.
const RouterTap = "webhook-router"

// RouterAckWait is the AckWait of a router.
const RouterAckWait = 10 * time.Second

// CatalogPrefix, followed by an event type, is the key of the type's entry in the bucket of the endpoints.
const CatalogPrefix = "type."

// IsRouter reports whether a subscription is a router.
func IsRouter(subscription string) bool { return strings.HasPrefix(subscription, RouterPrefix) }

// IsWebhooks reports whether a subscription is that of an endpoint, or a router.
func IsWebhooks(subscription string) bool {
	return strings.HasPrefix(subscription, QueuePrefix) || IsRouter(subscription)
}

// Names builds the stream names and subjects of one mesh. NATS stores them, so changing one orphans the queued events.
type Names struct{ prefix string }

// Of returns the Names that belong to a mesh.Names.
func Of(mesh interface{ Prefix() string }) Names { return Names{mesh.Prefix()} }

// Queues returns the name of the stream that holds the events of all queues.
func (n Names) Queues() string { return strings.ToUpper(n.prefix) + "_HOOKS" }

// QueueSubject returns the subject that holds the events of the named queue.
func (n Names) QueueSubject(name string) string {
	return n.prefix + ".hooks." + strings.TrimPrefix(name, QueuePrefix)
}

// WitnessSubject returns the subject of an outbox's witness in the queues' stream.
func (n Names) WitnessSubject(source string) string { return n.QueueSubject("witness-" + source) }

// SenderMark, followed by an outbox's id, takes the place of that id in the subject of a message which says that a router
// has seen the outbox's events.
const SenderMark = "sent-"

// WitnessOf is the inverse of [Names.WitnessSubject].
func (n Names) WitnessOf(subject string) (source string, ok bool) {
	return strings.CutPrefix(subject, n.WitnessSubject(""))
}

// Failures returns the name of the stream that logs failed requests. It is separate so that successful requests cannot
// evict them.
func (n Names) Failures() string { return strings.ToUpper(n.prefix) + "_WEBHOOK_FAILURES" }

// FailureSubject returns the subject that logs the failed requests to an endpoint.
func (n Names) FailureSubject(endpoint string) string {
	return n.prefix + ".webhook-failures." + endpoint
}

const api = jetstream.DefaultAPIPrefix

// SenderRights returns the subjects that the webhook role must be allowed to publish to.
func (n Names) SenderRights() []string {
	q := n.Queues()
	return []string{
		n.QueueSubject("*"), n.FailureSubject("*"),
		api + "STREAM.INFO." + n.Failures(), api + "STREAM.INFO." + q, api + "STREAM.MSG.GET." + q, api + "STREAM.MSG.DELETE." + q,
		api + "CONSUMER.CREATE." + q + ".>", api + "CONSUMER.INFO." + q + ".*", api + "CONSUMER.MSG.NEXT." + q + ".*", api + "CONSUMER.DELETE." + q + ".*",
	}
}

// AdminRights returns the subjects that the admin role must be allowed to publish to.
func (n Names) AdminRights() []string {
	rights := []string{n.QueueSubject("*"), n.FailureSubject("*")}
	for _, s := range []string{n.Queues(), n.Failures()} {
		rights = append(rights, api+"STREAM.*."+s, api+"STREAM.MSG.*."+s, api+"STREAM.LEADER.*."+s,
			api+"CONSUMER.*."+s, api+"CONSUMER.*."+s+".>", api+"CONSUMER.MSG.NEXT."+s+".*")
	}
	return rights
}

// RouterOf returns the name of the router that copies a consumer's events to the endpoints' queues.
func RouterOf(consumer string) string {
	name := RouterPrefix + consumer
	if len(name) > 64 {
		name = fmt.Sprintf("%.47s-%.8x", name, sha256.Sum256([]byte(consumer)))
	}
	return name
}

// MatchesType reports whether an event type passes an endpoint's filter; see webhook.MatchesType.
func MatchesType(types []string, eventType string) bool {
	return len(types) == 0 || slices.ContainsFunc(types, func(t string) bool {
		begin, more := strings.CutSuffix(t, "*")
		return t == eventType || more && strings.HasPrefix(eventType, begin)
	})
}

// WrittenAt returns when an event was written. It prefers the timestamp in a UUIDv7 id, because a writer may backdate
// the event's time.
func WrittenAt(eventID string, eventTime time.Time) time.Time {
	if id, err := uuid.Parse(eventID); err == nil && id.Version() == 7 {
		return time.Unix(id.Time().UnixTime())
	}
	return eventTime
}
