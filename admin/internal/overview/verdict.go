package overview

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/snapshot"
	alert "jetmesh/admin/internal/verdict"
	"jetmesh/admin/notify"
	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine/action"
	"jetmesh/internal/flows/flowstate"
)

// AlertedBy has the conditions that another source always alerts on. The source outbox.unhealthy takes all others.
var AlertedBy = map[string]string{
	eventsExhausted:     notify.SourceDispatchFailed,
	commandsExhausted:   notify.SourceCommandFailed,
	"commands_failing":  notify.SourceCommandFailed,
	"sagas_dead":        notify.SourceSagaDead,
	"flow_dead":         notify.SourceSagaDead,
	"flow_flagged":      notify.SourceSagaDead,
	"endpoint_disabled": notify.SourceEndpointDisabled,
	"endpoint_failing":  notify.SourceEndpointDisabled,
}

var (
	ofRelay        = []string{notify.SourceRelayStalled}
	ofSubscription = []string{notify.SourceSubscriptionUnserved, notify.SourceSubscriptionUnhealthy, notify.SourceEndpointDisabled}
	ofEvents       = append([]string{notify.SourceDispatchFailed}, ofSubscription...)
)

// oftenAlertedBy has the conditions that other sources see only in some cases, or whose reason they may see. The notifier
// asks those sources, so a wrong entry loses no alert. A key that ends in "_" is a prefix.
var oftenAlertedBy = map[string][]string{
	postgresAway:          ofRelay,
	natsAway:              ofRelay,
	"check_postgres_":     ofRelay,
	"check_schema_":       ofRelay,
	"check_nats_":         ofRelay,
	"check_streams_":      ofRelay,
	"relay_":              ofRelay,
	"topic_no_relay":      ofRelay,
	"topic_relay_failing": ofRelay,
	"scheduled_not_moved": ofRelay,
	"recurring_late":      ofRelay,
	"flow_overdue":        slices.Concat(ofRelay, ofEvents),
	"subscription_":       ofSubscription,
	consumerWaiting:       ofSubscription,
	eventsUnhandled:       ofSubscription,
	processFailing:        ofSubscription,
	"queue_late":          ofSubscription,
	endpointMissed:        {notify.SourceSubscriptionUnhealthy},
	"topic_exhausted":     ofEvents,
	"topic_copy_failing":  ofSubscription,
	"topic_corrupt":       ofSubscription,
	"topic_rebuilding":    ofSubscription,
	"topic_abandoned":     ofSubscription,
	"topic_holds_log":     ofSubscription,
	aggregateHeld:         ofEvents,
	"recurring_skipping":  ofEvents,
	"check_sagas":         {notify.SourceSagaDead},
}

// meshWide has the conditions that [IsOfOutbox] gives to an outbox, although all outboxes have them alike.
var meshWide = []string{natsAway, eventsUnhandled, "check_admin_backup", "check_admin_pauses"}

func otherSources(condition string) []string {
	for key, sources := range oftenAlertedBy {
		if key == condition || strings.HasSuffix(key, "_") && strings.HasPrefix(condition, key) {
			return sources
		}
	}
	return nil
}

// allCauses returns the overview's causes for a caller who may view everything. It does not wait for doctor.
func (s *Handlers) allCauses(ctx context.Context, snap *snapshot.Snapshot) ([]cause, *subhealth.Facts) {
	ctx = access.WithActor(ctx, access.Actor{})
	t := snap.Tally(s.Failures)
	facts := snap.HealthFacts(ctx, t)
	causes := s.findCauses(ctx, snap, t, facts, s.backgroundReport).causes
	slices.SortStableFunc(causes, func(a, b cause) int { return worstFirst(a.Cause, b.Cause) })
	return causes, facts
}

// maxSnapshotAge allows for a refresh that waits for slow servers.
const maxSnapshotAge = 3 * snapshot.IdleInterval

// Verdict returns the causes for the source outbox.unhealthy, the worst first. It causes no refresh of the snapshot.
func (s *Handlers) Verdict(ctx context.Context) alert.Verdict {
	snap := s.snapshots.Last()
	if snap.At.IsZero() {
		return alert.Verdict{Partial: true}
	}
	causes, facts := s.allCauses(ctx, &snap)
	stale := !snap.IsCurrent(snapshot.PostgresServer, snapshot.NATSServer) || time.Since(snap.At) > maxSnapshotAge
	v := alert.Verdict{Partial: stale || len(facts.Unread) > 0 || s.CommandView.Freshness().Stale}
	owners := snap.Owners()
	for i := range causes {
		c := &causes[i]
		v.Partial = v.Partial || c.condition == ChecksUnknown
		if c.NeedsPerson && AlertedBy[c.condition] == "" {
			to := alertCause(c, owners)
			to.Doubtful = stale && c.Code != client.ServerAway || c.consequence
			addSubscriptions(&to, &snap, facts)
			v.Causes = append(v.Causes, to)
		}
	}
	return v
}

// alertCause leaves out the cause's error, because erasure would not find it in an alert.
func alertCause(c *cause, owners map[string]string) alert.Cause {
	condition, process := c.condition, &c.process
	to := alert.Cause{
		Condition: condition, Subject: cmp.Or(c.Subscription, c.Consumer, c.FlowName, process.Role), Unless: otherSources(condition),
		MeshWide: !IsOfOutbox(&c.Cause) || slices.Contains(meshWide, condition), OfWebhooks: process.Role == lasterror.Webhook,
		Type: cmp.Or(c.EventType, c.FlowName), Text: c.Text, Remedy: c.Remedy, Command: c.Command, Count: c.Count, Since: c.Since,
	}
	to.Lasting = condition == OutboxRestored || condition == action.CodeClash
	if condition == OutboxRestored {
		to.Subject = c.Source
		to.Name = "outbox " + c.Source
	}
	consumer := c.Consumer
	if c.FlowName != "" {
		consumer = flowstate.Consumer(c.FlowName)
	}
	if consumer != "" {
		to.Consumers = []string{consumer}
	}
	names := append([]string{c.Subscription, consumer, owners[consumer]}, process.Subscriptions...)
	to.Subscribers = slices.DeleteFunc(names, func(name string) bool { return name == "" })
	return to
}

// addSubscriptions completes a cause with what its subscriptions tell.
func addSubscriptions(c *alert.Cause, snap *snapshot.Snapshot, facts *subhealth.Facts) {
	for i := range snap.Endpoints {
		if e := &snap.Endpoints[i]; e.Subscription == c.Subject && !e.Configured {
			c.Name = "endpoint " + e.Name
		}
	}
	ofAllWebhooks := c.OfWebhooks
	for _, sub := range facts.Queues.After(snap.Subscriptions) {
		if sub.Name == c.Subject && c.Consumers == nil {
			c.Consumers = sub.Consumers
		}
		if !subhealth.IsWebhooks(&sub) {
			continue
		}
		if ofAllWebhooks {
			c.Subscribers = append(c.Subscribers, sub.Name)
		}
		c.OfWebhooks = c.OfWebhooks || sub.Name == c.Subject
	}
}
