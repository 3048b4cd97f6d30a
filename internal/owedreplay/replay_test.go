package owedreplay

import (
	"testing"
	"time"

	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
)

// hour returns a time, in hours since the loss.
func hour(n time.Duration) time.Time {
	return time.Date(2026, 1, 31, 8, 0, 0, 0, time.UTC).Add(n * time.Hour)
}

func TestOnlyAReplayThatReachesTheLossCounts(t *testing.T) {
	t.Parallel()
	owed := Replay{Period: Period{Since: hour(-24), Until: hour(0)}}
	for name, c := range map[string]struct {
		since, until   time.Duration
		byTenant, want bool
	}{
		"as printed":             {since: -24, want: true},
		"wider":                  {since: -48, until: 1, want: true},
		"a later start":          {since: -1, want: true},
		"an earlier end":         {since: -24, until: -1},
		"after the loss":         {until: 1},
		"a tenant's":             {since: -24, byTenant: true, want: true},
		"a tenant's later start": {since: -1, byTenant: true},
	} {
		if got := owed.coveredBy(Period{Since: hour(c.since), Until: hour(c.until)}, c.byTenant); got != c.want {
			t.Errorf("%s: counts is %t, want %t", name, got, c.want)
		}
	}
}

func TestDisabledEndpointIsOwedItsWholeBacklog(t *testing.T) {
	t.Parallel()
	p := lostPeriod(&endpoints.Endpoint{ID: "a", CreatedAt: hour(-1000)}, webhook.State{Disabled: true, ChangedAt: hour(-48)}, hour(0), hour(1))
	if want := "jetmesh webhooks resend a --since 2026-01-28T08:00:00Z --until 2026-01-31T08:00:01Z --all-outboxes"; p.Command() != want {
		t.Errorf("got %s, want %s", p.Command(), want)
	}
}
