package overview

import (
	"strings"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/snapshot"
	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/operator"
)

// The notifier knows an incident by its condition, its subject, and whether it concerns the mesh. The lists have these
// for the causes of [everyCause], some of which are copies without a kind. Never rename an entry.
func TestIncidentsKeepTheirKeys(t *testing.T) {
	known := map[bool]string{
		true: `
		aggregate_blocked/mail check_streams_state commands_overdue events_unhandled key_clash nats_away outbox_restored/shop
		process_failing/handlers relay_behind relay_failing/relay rows_lost subscription_altered subscription_behind subscription_blocked
		subscription_crashing subscription_divided subscription_hung subscription_missed subscription_paused subscription_restored
		subscription_retrying subscription_stalled subscription_starved subscription_unattended`,
		false: `
		aggregate_held checks_unknown commands_exhausted commands_failing consumer_waiting/mail endpoint_awaits_resend endpoint_disabled
		endpoint_failing endpoint_missed events_exhausted events_postponed events_retrying flow_dead flow_flagged flow_overdue flow_stalled
		postgres_away queue_late recurring_ahead recurring_contested recurring_late recurring_skipping recurring_undeclared recurring_wrong
		relay_missing sagas_dead scheduled_key_held scheduled_key_taken scheduled_not_moved topic_abandoned topic_behind topic_copy_failing
		topic_corrupt topic_declares_less topic_exhausted topic_holds_log topic_late_history topic_no_grant topic_no_relay topic_not_subscribed
		topic_rebuilding topic_relay_failing topic_unsubscribed`,
	}
	found := map[string]bool{}
	for _, c := range everyCause(t, &subhealth.Facts{Errors: []lasterror.Report{{Role: lasterror.Relay}, {Role: lasterror.Handlers}}}) {
		c.Text, c.Remedy = "Subscriber reworded.", "Reworded."
		a := alertCause(&c, nil)
		found[strings.TrimSuffix(a.Condition+"/"+a.Subject, "/")] = a.MeshWide
	}
	for want, keys := range known {
		for key := range strings.FieldsSeq(keys) {
			if got, exists := found[key]; !exists || got != want {
				t.Errorf("%s: exists %t, concerns the mesh %t; want true and %t", key, exists, got, want)
			}
		}
	}
}

func TestOnlyASubscribersTopicProblemConcernsTheMesh(t *testing.T) {
	for _, test := range []struct {
		cause    client.Cause
		ofOutbox bool
	}{
		{client.Cause{Code: client.EventsWaiting, ErrorCode: topicwatch.Abandoned, Consumer: "mail"}, false},
		{client.Cause{Code: client.EventsWaiting, ErrorCode: topicwatch.NoRelay}, true},
		{client.Cause{Code: client.EventsWaiting, ErrorCode: aggregateHeld, Consumer: "mail", Text: "Subscriber list/7 is held in mail."}, true},
		{client.Cause{Code: client.EventsFailing, ErrorCode: "topic_of_the_handler", Consumer: "mail"}, true},
	} {
		test.cause.Kind = "events"
		if got := IsOfOutbox(&test.cause); got != test.ofOutbox {
			t.Errorf("%s: got %t, want %t", test.cause.ErrorCode, got, test.ofOutbox)
		}
	}
}

func TestVerdictNamesTheServerThatIsAway(t *testing.T) {
	now := time.Now()
	postgres, nats := map[string]time.Time{snapshot.PostgresServer: now}, map[string]time.Time{snapshot.NATSServer: now}
	for want, snap := range map[string]*snapshot.Snapshot{
		"":                                       {At: now},
		"The servers have not been checked yet.": {},
		"Postgres and NATS are unreachable.":     {At: now, Unreachable: map[string]time.Time{snapshot.PostgresServer: now, snapshot.NATSServer: now}},
		"Postgres is unreachable. Nothing new is written or sent.":                         {At: now, Unreachable: postgres},
		"Postgres refuses this admin server. Other processes may still work.":              {At: now, Unreachable: postgres, Denial: "wrong password"},
		"NATS is unreachable. Events are kept in Postgres, and delivered when it is back.": {At: now, Unreachable: nats},
	} {
		var o draft
		serverCauses(&o, snap)
		if got := outageVerdict(&o, snap); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestHeldAggregateKeepsItsTextAndIsShownAsWaiting(t *testing.T) {
	c := heldCauses(&snapshot.Snapshot{Held: []operator.HeldAggregate{{Head: "1", Consumer: "ledger", AggregateType: "account", AggregateID: "7"}}})[0]
	if c.Text != "account/7 is held in ledger." || c.DisplayText != "account/7 is waiting in ledger, behind an exhausted event." {
		t.Errorf("got %q and %q", c.Text, c.DisplayText)
	}
}
