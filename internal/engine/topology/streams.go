package topology

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/mesh/meshtype"
)

// A hint is a command's id and a trace; there are more commands than hints when nobody executes them.
const maxHints, maxHint = 100_000, 4 << 10

// A notification is text for people, with the ids that it is about.
const maxNotifications, maxNotification = 10_000, 32 << 10

const maxRules = 128 << 20 // bytes of rules, and of notifications that are remembered

// A subscription's checkpoint and claims take a KiB, a tap's with a hundred gaps 25. Processes describe themselves in half of it at most.
const maxCheckpoints = 128 << 20

// An endpoint's document has its settings, headers and secrets.
const maxWebhooks, maxWebhook = 64 << 20, 64 << 10

// The latest request results of each endpoint are kept for operators.
const maxAttempts, maxAttemptsOfOne = 128 << 20, 1000

// firstStreams are those of the first release. Its programs look up all of them at their start and refuse one that differs: none may
// be added, left out or changed, except in its size. A new stream must be optional, like those of [Manager.ApplyWebhookStreams].
func firstStreams(t meshtype.Topology, n meshtype.Names) []jetstream.StreamConfig {
	base := func(name string, subjects ...string) jetstream.StreamConfig {
		return jetstream.StreamConfig{
			Name: name, Subjects: subjects, Replicas: t.Replicas,
			Storage: jetstream.FileStorage, Retention: jetstream.LimitsPolicy,
			// A full stream refuses; the default would drop unhandled messages.
			Discard: jetstream.DiscardNew,
		}
	}
	// Made by hand: the client's own way turns on direct reads, which any replica may answer with an older value, and
	// records decide what a runner does.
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
	events.AllowAtomicPublish = true // by which relays publish a backlog to a server that syncs always

	dead := base(n.DeadStream(), n.Prefix()+".dead.>")
	dead.Description = "dead letters of the mesh"
	// A process that dies between dead letter and terminate writes the letter again when it is back.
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
	checkpoints.MaxBytes = min(t.MaxLedger, maxCheckpoints)

	// Hints only: an executor's sweep republishes lost hints. So a full stream drops the oldest.
	hints := base(n.CommandsStream(), n.Prefix()+".commands.>")
	hints.Description = "hints at compensation commands that wait"
	hints.Retention = jetstream.WorkQueuePolicy
	hints.Discard = jetstream.DiscardOld
	hints.MaxMsgs = maxHints
	hints.MaxMsgSize = maxHint

	commands := bucket(n.CommandsBucket(), "compensation commands of the mesh")
	commands.MaxBytes = cmp.Or(t.MaxCommandBytes, t.MaxLedger)
	commands.AllowMsgTTL = true // by which finished commands end; others have no end

	admin := bucket(n.AdminBucket(), "tokens, jobs and answers of the mesh's admin API")
	admin.MaxBytes = t.MaxLedger
	admin.AllowMsgTTL = true // of answers to repeated requests, and of jobs

	audit := base(n.AuditStream(), n.AuditSubject("*", "*"))
	audit.Description = "what operators did to the mesh"
	audit.MaxBytes = t.MaxLedger
	audit.MaxAge = t.AuditRetention
	audit.Discard = jetstream.DiscardOld // a full log must not keep an operator from work
	audit.DenyDelete = true
	audit.DenyPurge = true

	rules := bucket(n.RulesBucket(), "rules of the mesh's notifications, and notifications on their way")
	rules.MaxBytes = min(t.MaxLedger, maxRules)
	rules.AllowMsgTTL = true // of notifications, when their dedupe window is over

	// For subscribers of a subject; the oldest go first.
	notifications := base(n.NotificationsStream(), n.Prefix()+".notifications.>")
	notifications.Description = "notifications of the mesh that were sent to a subject"
	notifications.MaxMsgs = maxNotifications
	notifications.MaxMsgSize = maxNotification
	notifications.MaxAge = 7 * 24 * time.Hour
	notifications.Discard = jetstream.DiscardOld
	notifications.Duplicates = time.Hour

	webhooks := bucket(n.WebhooksBucket(), "webhook endpoints of the mesh that operators made")
	webhooks.MaxBytes = min(t.MaxLedger, maxWebhooks)
	webhooks.MaxMsgSize = maxWebhook
	webhooks.AllowMsgTTL = true // of deletions

	attempts := base(n.AttemptsStream(), n.AttemptSubject("*"))
	attempts.Description = "what came of the latest requests to webhook endpoints"
	attempts.MaxMsgsPerSubject = maxAttemptsOfOne
	attempts.MaxBytes = min(t.MaxLedger, maxAttempts)
	attempts.MaxAge = 7 * 24 * time.Hour
	attempts.Discard = jetstream.DiscardOld

	return []jetstream.StreamConfig{events, dead, outcomes, failures, checkpoints, hints, commands, admin, audit, rules, notifications, webhooks, attempts}
}

// Streams looks up the mesh's streams and the streams of its buckets, with their state and, in a cluster, their
// replicas. mesh.Mesh.Streams has the full contract.
func (m *Manager) Streams(ctx context.Context) ([]*jetstream.StreamInfo, error) {
	var list []*jetstream.StreamInfo
	var errs []error
	for _, cfg := range firstStreams(meshtype.Topology{}, m.bus.Names) {
		s, err := m.bus.JS.Stream(ctx, cfg.Name)
		switch {
		case err == nil:
			list = append(list, s.CachedInfo())
		case !errors.Is(err, jetstream.ErrStreamNotFound):
			errs = append(errs, fmt.Errorf("mesh: look up stream %s: %w", cfg.Name, err))
		}
	}
	if m.bus.RoleOr(meshtype.RoleAdmin) == meshtype.RoleAdmin {
		optional, err := m.optionalStreams(ctx)
		list, errs = append(list, optional...), append(errs, err)
	}
	return list, errors.Join(errs...)
}
