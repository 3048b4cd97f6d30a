package subhealth

import (
	"strings"
	"testing"
	"time"

	"jetmesh/internal/natsx/roster"
)

func TestAdviceForABacklogNamesOnlyWhatCanHelp(t *testing.T) {
	t.Parallel()
	const processes, concurrency, limit = "run more processes", "raise its Concurrency", "has reached its Limit"
	for name, c := range map[string]struct {
		ordered   bool
		info      roster.SubscriptionInfo
		want, not string
	}{
		"plain":             {want: processes, not: limit},
		"ordered":           {ordered: true, want: processes, not: limit},
		"all slots taken":   {info: roster.SubscriptionInfo{LimitConcurrency: 4, Load: &roster.Load{Busy: 3.8}}, want: limit, not: processes},
		"slots are left":    {info: roster.SubscriptionInfo{LimitConcurrency: 40, Load: &roster.Load{Busy: 16}}, want: processes, not: limit},
		"at its rate":       {info: roster.SubscriptionInfo{LimitRate: 10, LimitPer: time.Second, Load: &roster.Load{Runs: 590}}, want: limit, not: concurrency},
		"below its rate":    {info: roster.SubscriptionInfo{LimitRate: 10, LimitPer: time.Second, Load: &roster.Load{Runs: 60}}, want: processes, not: limit},
		"ordered at a rate": {ordered: true, info: roster.SubscriptionInfo{LimitRate: 60, LimitPer: time.Minute, Load: &roster.Load{Runs: 60}}, want: limit, not: concurrency},
	} {
		s := newScene("mail", false)
		s.wait(100, 10*time.Minute)
		s.sub.Durable.Ordered = c.ordered
		c.info.Name = "mail"
		s.process.Subscriptions[0] = c.info
		health := s.health()
		if behind, _ := health.Find(Behind); !strings.Contains(behind.Remedy, c.want) || strings.Contains(behind.Remedy, c.not) {
			t.Errorf("%s: got %q, want %q without %q", name, behind.Remedy, c.want, c.not)
		}
	}
}
