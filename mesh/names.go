package mesh

import (
	"cmp"
	"fmt"
	"strings"

	"jetmesh/internal/message/bounds"
)

// Names builds the names of a mesh's streams, buckets, subjects and durables. All processes of a mesh must use the same
// prefix. Stored messages keep these names, so they cannot change.
type Names struct{ prefix string }

const defaultPrefix = "mesh"

// NewNames returns the names for a prefix of 1 to 32 characters of a-z and 0-9; "" means "mesh".
func NewNames(prefix string) (Names, error) {
	prefix = cmp.Or(prefix, defaultPrefix)
	if len(prefix) > 32 || !bounds.Only(prefix, func(c byte) bool { return c >= 'a' && c <= 'z' || c >= '0' && c <= '9' }) {
		return Names{}, fieldErrorf("prefix", "must be 1 to 32 of a-z 0-9, not %.60q", prefix)
	}
	return Names{prefix}, nil
}

// Prefix is the common prefix of all names.
func (n Names) Prefix() string { return n.prefix }

func (n Names) stream(name string) string { return strings.ToUpper(n.prefix) + "_" + name }

// EventsStream holds every event and replay.
func (n Names) EventsStream() string { return n.stream("EVENTS") }

// DeadStream holds dead letters.
func (n Names) DeadStream() string { return n.stream("DEAD") }

// OutcomesStream carries the outcomes of handlers back to the outboxes.
func (n Names) OutcomesStream() string { return n.stream("OUTCOMES") }

// CommandsStream carries the hints that wake executors of compensation commands.
func (n Names) CommandsStream() string { return n.stream("COMMANDS") }

// CommandsBucket is the KV bucket of compensation commands, keyed by command id.
func (n Names) CommandsBucket() string { return n.prefix + "-commands" }

// CommandSubject is the subject of the hints that wake a command type's executors.
func (n Names) CommandSubject(consumer, commandType string) string {
	return n.prefix + ".commands." + consumer + "." + commandType
}

// CommandFilter matches all command hints of a consumer.
func (n Names) CommandFilter(consumer string) string {
	return n.prefix + ".commands." + consumer + ".>"
}

// ExecutorDurable is the durable through which the executors of a consumer's commands are woken.
func (n Names) ExecutorDurable(consumer string) string { return "exec_" + consumer }

// FailuresBucket is the KV bucket of failure records, keyed <subscription>.<eventId>.
func (n Names) FailuresBucket() string { return n.prefix + "-failures" }

// FloorsBucket is the KV bucket of the checkpoints of durables, keyed by durable.
func (n Names) FloorsBucket() string { return n.prefix + "-floors" }

// AdminBucket is the KV bucket of the admin API: tokens, jobs and responses to idempotent requests.
func (n Names) AdminBucket() string { return n.prefix + "-admin" }

// AuditStream holds the audit log of the admin API.
func (n Names) AuditStream() string { return n.stream("AUDIT") }

// AdminSubject is a subject on which admin servers ask and answer each other.
func (n Names) AdminSubject(rest string) string { return n.prefix + ".admin." + rest }

// AuditSubject is the subject of audit entries for an actor and an outcome; both are single tokens.
func (n Names) AuditSubject(actor, outcome string) string {
	return n.prefix + ".audit." + actor + "." + outcome
}

// RulesBucket is the KV bucket of notification rules and of notifications being sent.
func (n Names) RulesBucket() string { return n.prefix + "-rules" }

// NotificationsStream keeps the notifications that were sent to a subject.
func (n Names) NotificationsStream() string { return n.stream("NOTIFICATIONS") }

// NotificationSubject is where notifications of a source go, such as outbox.dispatch-failed.
func (n Names) NotificationSubject(source string) string {
	return n.prefix + ".notifications." + source
}

// WebhooksBucket is the KV bucket of the webhook endpoints that operators make, with their secrets.
func (n Names) WebhooksBucket() string { return n.prefix + "-webhooks" }

// AttemptsStream holds the results of the latest requests to webhook endpoints.
func (n Names) AttemptsStream() string { return n.stream("WEBHOOK_ATTEMPTS") }

// AttemptSubject is the subject of an endpoint's request results. The endpoint's id must be a single token.
func (n Names) AttemptSubject(endpoint string) string {
	return n.prefix + ".webhook-attempts." + endpoint
}

// NotifyDurable is the durable through which the notifiers of a mesh read a bucket of failures.
const NotifyDurable = "notify"

// EventSubject is where an event is sent.
func (n Names) EventSubject(consumer, eventType string) string {
	return n.prefix + ".events." + consumer + "." + eventType
}

// ConsumerFilter matches every event of a consumer.
func (n Names) ConsumerFilter(consumer string) string { return n.prefix + ".events." + consumer + ".>" }

// ReplayFilter matches every replay to a subscription.
func (n Names) ReplayFilter(subscription string) string {
	return n.prefix + ".replay." + subscription + ".>"
}

// ReplaySubject is where an event is sent once more, for one subscription alone.
func (n Names) ReplaySubject(subscription, consumer, eventType string) string {
	return n.prefix + ".replay." + subscription + "." + consumer + "." + eventType
}

// DeadSubject is where a subscription's dead letter goes.
func (n Names) DeadSubject(subscription, consumer, eventType string) string {
	return fmt.Sprintf("%s.dead.%s.%s.%s", n.prefix, subscription, consumer, eventType)
}

// OutcomeSubject is where outcomes of the events of one outbox go.
func (n Names) OutcomeSubject(source string) string { return n.prefix + ".outcomes." + source }

// OwnerDurable is the durable of the subscription that owns a consumer. Names of
// subscriptions hold no dot, so the encoding is injective.
func (n Names) OwnerDurable(subscription string) string { return "own_" + subscription }

// OutcomesDurable is the durable through which an outbox reads its outcomes.
func (n Names) OutcomesDurable(source string) string { return "outbox_" + source }
