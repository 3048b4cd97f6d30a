package owedreplay

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
)

// A Period is a span of one endpoint's events, by the time of writing. It is stored; keep its JSON.
type Period struct {
	Endpoint string    `json:"endpoint"` // the endpoint's id
	Since    time.Time `json:"since"`
	Until    time.Time `json:"until"`

	CoversMissed bool `json:"coversMissed,omitempty"` // it has the events that were missed before the endpoint's tenants were chosen
	MissedOnly   bool `json:"missedOnly,omitempty"`   // it has only events with a tenant
}

// Command returns the command line that replays the period.
func (p Period) Command() string {
	return fmt.Sprintf("jetmesh webhooks resend %s --since %s --until %s --all-outboxes", p.Endpoint, p.Since.UTC().Format(time.RFC3339), p.Until.UTC().Format(time.RFC3339))
}

// A Replay is a period that an endpoint is owed. It is stored; keep its JSON.
type Replay struct {
	Period
	Made []string `json:"made,omitempty"` // the ids of the outboxes that have made it
	Left []string `json:"left,omitempty"` // the names of the other outboxes, once one has made it

	// Purged has the outboxes of Made that may have purged events of the period, and the time from which they had all.
	Purged map[string]time.Time `json:"purged,omitempty"`
}

// Unsent says which events could not be sent. It is empty until every outbox has sent those that it has.
func (r *Replay) Unsent() string {
	if len(r.Purged) == 0 || len(r.Left) > 0 {
		return ""
	}
	return r.describePurge(slices.MaxFunc(slices.Collect(maps.Values(r.Purged)), time.Time.Compare))
}

func (r *Replay) describePurge(until time.Time) string {
	return fmt.Sprintf("events from %s to %s may have been purged, and a replay cannot send those", r.Since.UTC().Format(time.RFC3339), until.UTC().Format(time.RFC3339))
}

// Command returns the command line that ends the replay. If only purged events are left, it repeats as few as it can.
func (r *Replay) Command() string {
	p := r.Period
	if r.Unsent() != "" {
		p.Since = r.lastSecond()
	}
	return p.Command()
}

func (r *Replay) lastSecond() time.Time { return r.Until.Add(-time.Second) }

// A purgeReader returns the time from which an outbox has purged no event of a period, or zero.
type purgeReader = func(Period) (time.Time, error)

// purgedUntil returns the time before which a replay of p may lack owed events, or zero. A replay of the last second
// lacks none, so that an operator can end the alarm even if the whole period is purged.
func (r *Replay) purgedUntil(p Period, read purgeReader) (time.Time, error) {
	if !p.Since.Before(r.lastSecond()) {
		return time.Time{}, nil
	}
	p.Until = r.Until
	if p.Since.Before(r.Since) {
		p.Since = r.Since
	}
	until, err := read(p)
	if err != nil || !until.After(p.Since) {
		return time.Time{}, err
	}
	if until.After(r.Until) {
		return r.Until, nil
	}
	return until, nil
}

// coveredBy reports whether a replay of p counts. An operator may know that the endpoint had no backlog until later,
// and so may start anywhere in the period. A tenant's replay must cover all of it.
func (r *Replay) coveredBy(p Period, byTenant bool) bool {
	if p.MissedOnly || byTenant && p.Since.After(r.Since) {
		return false
	}
	return p.Since.Before(r.Until) && !p.Until.Before(r.Until)
}

// retryPeriod is roughly how long a webhook is retried by default, and thus the maximum age of a waiting one.
const retryPeriod = 24 * time.Hour

// lostPeriod returns the period of the events that may have waited for an endpoint, in whole seconds. created is when
// the events stream was made.
func lostPeriod(e *endpoints.Endpoint, st webhook.State, created, now time.Time) Period {
	until := created
	if e.CreatedAt.After(created) { // the stream is from a backup, which does not tell when it was restored
		until = now
	}
	since := until
	if st.Disabled && st.ChangedAt.Before(since) {
		since = st.ChangedAt
	}
	since = since.Add(-retryPeriod)
	if since.Before(e.CreatedAt) {
		since = e.CreatedAt
	}
	return Period{Endpoint: e.ID, Since: since.UTC().Truncate(time.Second), Until: until.UTC().Add(time.Second).Truncate(time.Second)}
}
