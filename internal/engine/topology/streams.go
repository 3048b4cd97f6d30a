package topology

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// Limits on command hints, the messages that wake an executor. A hint holds only a command's id and a trace. Without a
// running executor, old hints are dropped and their commands remain.
const maxCommandHints, maxCommandHintBytes = 100_000, 4 << 10

// Limits on notifications. Each holds a short text and the ids that it refers to.
const maxNotifications, maxNotificationBytes = 10_000, 32 << 10

const maxRulesBytes = 128 << 20 // bytes for rules and remembered notifications

// maxCheckpointsBytes is the bucket's size in bytes. A subscription's checkpoint and claims take about 1 KiB.
// Process registrations may use at most half of the bucket.
const maxCheckpointsBytes = 128 << 20

// Size limits of the webhooks bucket, and of one endpoint's document with its settings, headers and secrets.
const maxWebhooksBytes, maxEndpointBytes = 64 << 20, 64 << 10

// The latest request results of each endpoint are kept for operators.
const maxAttemptsBytes, maxAttemptsPerEndpoint = 128 << 20, 1000

const maxDefaultQueueBytes = 512 << 20

// requiredStreams returns the streams that every mesh has. Processes refuse a stream that is missing or differs in more
// than its size, so a change here needs a conversion of existing meshes.
func requiredStreams(t mesh.Topology, n mesh.Names) []jetstream.StreamConfig {
	base := func(name string, subjects ...string) jetstream.StreamConfig {
		return jetstream.StreamConfig{
			Name: name, Subjects: subjects, Replicas: t.Replicas,
			Storage: jetstream.FileStorage, Retention: jetstream.LimitsPolicy,
			// A full stream rejects new messages; the default would drop unhandled ones.
			Discard: jetstream.DiscardNew,
		}
	}
	// Buckets are declared as plain streams because the client's KV API enables direct reads. Any replica may answer
	// those with a stale value, and runners act on the records that they read.
	bucket := func(name, description string) jetstream.StreamConfig {
		b := base("KV_"+name, "$KV."+name+".>")
		b.Description = description
		b.MaxMsgsPerSubject = 1
		b.DenyDelete = true
		return b
	}
	events := base(n.EventsStream(), n.Prefix()+".events.>", n.Prefix()+".replay.>")
	events.Description = "events and replays of the mesh"
	events.MaxBytes = t.MaxBytes
	events.Duplicates = t.DedupeWindow
	events.AllowAtomicPublish = true // relays publish a backlog in atomic batches if the server syncs every write

	dead := base(n.DeadStream(), n.Prefix()+".dead.>")
	dead.Description = "dead letters of the mesh"
	// Deduplicates the dead letter that is written again if a process dies before it terminates the message.
	dead.Duplicates = time.Hour
	dead.MaxBytes = t.MaxDeadBytes

	outcomes := base(n.OutcomesStream(), n.Prefix()+".outcomes.*")
	outcomes.Description = "outcomes of handlers on their way to the outboxes"
	outcomes.Retention = jetstream.WorkQueuePolicy
	outcomes.MaxBytes = t.MaxLedger

	failures := bucket(n.FailuresBucket(), "failure records of the mesh")
	failures.MaxBytes = t.MaxLedger
	failures.AllowRollup = true

	checkpoints := bucket(n.FloorsBucket(), "checkpoints of the mesh's durables")
	checkpoints.AllowRollup = true
	checkpoints.MaxBytes = min(t.MaxLedger, maxCheckpointsBytes)

	// This stream only wakes executors, and their sweep republishes lost messages. So a full stream drops the oldest.
	hints := base(n.CommandsStream(), n.Prefix()+".commands.>")
	hints.Description = "hints at compensation commands that wait"
	hints.Retention = jetstream.WorkQueuePolicy
	hints.Discard = jetstream.DiscardOld
	hints.MaxMsgs = maxCommandHints
	hints.MaxMsgSize = maxCommandHintBytes

	commands := bucket(n.CommandsBucket(), "compensation commands of the mesh")
	commands.MaxBytes = cmp.Or(t.MaxCommandBytes, t.MaxLedger)
	commands.AllowMsgTTL = true // only finished commands expire

	admin := bucket(n.AdminBucket(), "tokens, jobs and answers of the mesh's admin API")
	admin.MaxBytes = t.MaxLedger
	admin.AllowMsgTTL = true // stored responses and jobs expire

	audit := base(n.AuditStream(), n.AuditSubject("*", "*"))
	audit.Description = "what operators did to the mesh"
	audit.MaxBytes = t.MaxLedger
	audit.MaxAge = t.AuditRetention
	audit.Discard = jetstream.DiscardOld // a full log must not block operators
	audit.DenyDelete = true
	audit.DenyPurge = true

	rules := bucket(n.RulesBucket(), "rules of the mesh's notifications, and notifications on their way")
	rules.MaxBytes = min(t.MaxLedger, maxRulesBytes)
	rules.AllowMsgTTL = true // notifications expire after their dedupe window

	// Notifications that rules send to a subject. A full stream drops the oldest.
	notifications := base(n.NotificationsStream(), n.Prefix()+".notifications.>")
	notifications.Description = "notifications of the mesh that were sent to a subject"
	notifications.MaxMsgs = maxNotifications
	notifications.MaxMsgSize = maxNotificationBytes
	notifications.MaxAge = 7 * 24 * time.Hour
	notifications.Discard = jetstream.DiscardOld
	notifications.Duplicates = time.Hour

	webhooks := bucket(n.WebhooksBucket(), "webhook endpoints of the mesh that operators made")
	webhooks.MaxBytes = min(t.MaxLedger, maxWebhooksBytes)
	webhooks.MaxMsgSize = maxEndpointBytes
	webhooks.AllowMsgTTL = true // delete markers expire

	attempts := base(n.AttemptsStream(), n.AttemptSubject("*"))
	attempts.Description = "what came of the latest requests to webhook endpoints"
	attempts.MaxMsgsPerSubject = maxAttemptsPerEndpoint
	attempts.MaxBytes = min(t.MaxLedger, maxAttemptsBytes)
	attempts.MaxAge = 7 * 24 * time.Hour
	attempts.Discard = jetstream.DiscardOld

	hooks := hookstream.Of(n)
	queues := base(hooks.Queues(), hooks.QueueSubject("*"))
	queues.Description = "events that wait for webhook endpoints"
	queues.MaxBytes = t.WebhookQueueBytes
	queues.MaxMsgsPerSubject = t.WebhookQueueDepth
	queues.DiscardNewPerSubject = true
	queues.Duplicates = t.DedupeWindow

	failed := base(hooks.Failures(), hooks.FailureSubject("*"))
	failed.Description = "failed requests to webhook endpoints"
	failed.MaxBytes = t.WebhookFailureBytes
	failed.MaxMsgsPerSubject = 10_000
	failed.MaxAge = 30 * 24 * time.Hour
	failed.Discard = jetstream.DiscardOld

	return []jetstream.StreamConfig{events, dead, outcomes, failures, checkpoints, hints, commands, admin, audit, rules, notifications, webhooks, attempts, queues, failed}
}

// streamsOfRole returns the streams that this process needs for its work. Only the roles webhook and admin may look up
// those of package hookstream.
func (m *Manager) streamsOfRole(t mesh.Topology) []jetstream.StreamConfig {
	all, hooks := requiredStreams(t, m.bus.Names), hookstream.Of(m.bus.Names)
	if m.bus.Role == mesh.RoleWebhook || m.bus.Role == mesh.RoleAdmin {
		return all
	}
	return slices.DeleteFunc(all, func(s jetstream.StreamConfig) bool { return s.Name == hooks.Queues() || s.Name == hooks.Failures() })
}

// streamsOfUser is like streamsOfRole, but has all streams if the NATS user may look them up or creates streams.
func (m *Manager) streamsOfUser(ctx context.Context, t mesh.Topology) []jetstream.StreamConfig {
	const api = jetstream.DefaultAPIPrefix
	if m.bus.JS.MayPublish(ctx, api+"STREAM.INFO."+hookstream.Of(m.bus.Names).Queues()) || m.bus.JS.MayPublish(ctx, api+"STREAM.CREATE."+m.bus.Names.EventsStream()) {
		return requiredStreams(t, m.bus.Names)
	}
	return m.streamsOfRole(t)
}

// Streams looks up the mesh's streams, including those of its buckets, with their state and, in a cluster, their
// replicas. It omits streams that do not exist. If it returns an error, the list also omits the streams whose lookup
// failed.
func (m *Manager) Streams(ctx context.Context) ([]*jetstream.StreamInfo, error) {
	var list []*jetstream.StreamInfo
	var errs []error
	streams := m.streamsOfRole(mesh.Topology{})
	if m.bus.Role == "" {
		streams = m.streamsOfUser(ctx, mesh.Topology{})
	}
	for _, cfg := range streams {
		info, err := m.bus.JS.ReplicaState(ctx, cfg.Name)
		switch {
		case err == nil:
			list = append(list, info)
		case !errors.Is(err, jetstream.ErrStreamNotFound):
			errs = append(errs, fmt.Errorf("mesh: look up stream %s: %w", cfg.Name, err))
		}
	}
	return list, errors.Join(errs...)
}
