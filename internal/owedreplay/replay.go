package owedreplay

import (
	"fmt"
	"time"

	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
)

// A Period is a span of one endpoint's events, by the time of writing. It is stored; keep its JSON.
type Period struct {
	Endpoint string    `json:"endpoint"` // the endpoint's id
	Since    time.Time `json:"since"`
	Until    time.Time `json:"until"`
}

// Command returns the command line that replays the period.
func (p Period) Command() string {
	return fmt.Sprintf("jetmesh webhooks replay %s --since %s --until %s --all-outboxes", p.Endpoint, p.Since.UTC().Format(time.RFC3339), p.Until.UTC().Format(time.RFC3339))
}

// A Replay is a period that an endpoint is owed. It is stored; keep its JSON.
type Replay struct {
	Period
	Made []string `json:"made,omitempty"` // the ids of the outboxes that have made it
	Left []string `json:"left,omitempty"` // the names of the other outboxes, once one has made it
}

// coveredBy reports whether a replay of p counts. An operator may know that the endpoint had no backlog until later,
// and so may start anywhere in the period. A tenant's replay must cover all of it.
func (r *Replay) coveredBy(p Period, byTenant bool) bool {
	if byTenant && p.Since.After(r.Since) {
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
