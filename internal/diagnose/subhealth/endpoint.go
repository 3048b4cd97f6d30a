package subhealth

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/webhook"
)

// failingAfter is how long an endpoint may fail without a success before that needs a person.
const failingAfter = 5 * time.Minute

// An Endpoint is a webhook endpoint with its state.
type Endpoint struct {
	ID string // for an endpoint in a process's settings: <subscription>.<key>
	webhook.State
}

// EndpointOf converts a stored state.
func EndpointOf(k webhook.Known) Endpoint {
	if id, created := endpoints.IDOf(k.Subscription); created {
		return Endpoint{ID: id, State: k.State}
	}
	return Endpoint{ID: k.Subscription + "." + k.Endpoint, State: k.State}
}

// Conditions returns what is wrong with the endpoint itself, the worst first.
func (e Endpoint) Conditions(now time.Time) []Condition {
	return Health{}.with(slices.Concat(e.obstacles(now), e.purgeReports(), e.unsentReports())...).Conditions
}

// obstacles returns why the endpoint's events wait.
func (e Endpoint) obstacles(now time.Time) []Condition {
	if e.Disabled {
		return []Condition{{
			State: Disabled, Level: attentionIf(e.ChangedBy == webhook.ChangedBySelf), Since: e.ChangedAt, Endpoint: e.ID,
			Evidence: "is disabled: " + cmp.Or(e.Reason, "no reason was given"),
			Remedy:   fmt.Sprintf("when the receiver works again, run `jetmesh webhooks enable %s`", e.ID),
			Facts:    map[string]any{"by": e.ChangedBy, "since": e.ChangedAt, "reason": e.Reason},
		}}
	}
	var found []Condition
	if e.PausedUntil.After(now) {
		found = append(found, Condition{
			State: Paused, Level: Notice, Since: e.FailingSince, Endpoint: e.ID,
			Evidence: "asked for a pause until " + e.PausedUntil.UTC().Format(time.RFC3339),
			Remedy:   fmt.Sprintf("wait, or end the pause with `jetmesh webhooks enable %s`", e.ID),
			Facts:    map[string]any{"pausedUntil": e.PausedUntil},
		})
	}
	if failed := now.Sub(e.FailingSince); !e.FailingSince.IsZero() {
		found = append(found, Condition{
			State: Retrying, Level: attentionIf(failed >= failingAfter), Since: e.FailingSince, Endpoint: e.ID,
			Evidence: "is failing: every request has failed for " + minutes(failed),
			Remedy:   fmt.Sprintf("ask its owner to fix it; `jetmesh webhooks show %s` has the latest responses", e.ID),
			Facts:    map[string]any{"failingSince": e.FailingSince},
		})
	}
	return found
}

// purgeReports returns the events that an outbox has purged, or is about to.
func (e Endpoint) purgeReports() (found []Condition) {
	dismiss := fmt.Sprintf("; then `jetmesh webhooks enable %s` clears this", e.ID)
	if e.Disabled {
		dismiss += ", once the endpoint is enabled"
	}
	if since := e.LostSince.UTC().Format(time.RFC3339); !e.LostSince.IsZero() {
		found = append(found, Condition{
			State: Missed, Level: Attention, Since: e.LostSince, Endpoint: e.ID,
			Evidence: "may have lost events since " + since + ", because the outbox did not reach back that far",
			Remedy:   "tell its owner" + dismiss,
			Facts:    map[string]any{"lostSince": e.LostSince},
		})
	}
	if !e.PurgeAt.IsZero() {
		found = append(found, Condition{
			State: Missed, Level: Attention, Endpoint: e.ID,
			Evidence: "has waiting events that their outbox purges from " + e.PurgeAt.UTC().Format(time.RFC3339),
			Remedy:   fmt.Sprintf("get its events flowing before then, raise the relay's retention, or run `jetmesh webhooks rm %s`", e.ID),
			Facts:    map[string]any{"purgeAt": e.PurgeAt},
		})
	}
	return found
}

// WorstAndMissed returns the first of an endpoint's conditions that says why its events wait, and all that report missed
// events, which an outage must not hide.
func WorstAndMissed(conditions []Condition) (shown []Condition) {
	worst := slices.IndexFunc(conditions, func(c Condition) bool { return c.State != Missed })
	for i, c := range conditions {
		if i == worst || c.State == Missed {
			shown = append(shown, c)
		}
	}
	return shown
}

// Health returns the endpoint's verdict, given that of its subscription. Endpoints in a process's settings share their
// subscription, and a new endpoint has none yet.
func (e Endpoint) Health(subscription Health, now time.Time) Health {
	subscription.Conditions = slices.DeleteFunc(slices.Clone(subscription.Conditions), func(c Condition) bool { return c.Endpoint != "" })
	return subscription.with(e.Conditions(now)...)
}
