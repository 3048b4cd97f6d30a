package subhealth

import (
	"testing"
	"time"

	"jetmesh/mesh"
	"jetmesh/outbox/topics"
)

func TestWaitingTurnsFromNoticeToAttention(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	durable := &mesh.SubscriptionState{Name: "mail", Durable: &mesh.Durable{Name: "own_mail", Pending: 400, Waiting: 1}}
	queue := &mesh.SubscriptionState{Name: "hook_1", Queue: &mesh.Queue{}}
	for waited, want := range map[time.Duration]string{time.Minute: "healthy ok", 6 * time.Minute: "behind notice", time.Hour: "behind attention"} {
		at := now.Add(-waited)
		f := Facts{Now: now, Oldest: Oldest{"own_mail": {at: at}}, Queued: map[string]int{"hook_1": 400}, QueuedAt: map[string]time.Time{"hook_1": at}}
		for _, sub := range []*mesh.SubscriptionState{durable, queue} {
			if h := f.Of(sub); h.State+" "+h.Level != want || h.Waiting != 400 || !h.OldestAt.Equal(at) {
				t.Errorf("%s after %v: %+v, want %s", sub.Name, waited, h, want)
			}
		}
	}
}

func TestSubscriberIsNotHealthyWithoutEvidence(t *testing.T) {
	s, topic := &topics.Subscriber{Consumer: "mail", Subscription: "mail"}, &topics.Topic{Logs: []topics.Log{{Source: "shop"}}}
	healthy := map[string]Health{"mail": {State: Healthy, Level: OK}}
	for want, got := range map[string]Health{
		Healthy: OfSubscriber(s, topic, []topics.Outbox{{Source: "shop"}, {Source: "billing", Stale: true}}, healthy),
		NoRelay: OfSubscriber(s, topic, []topics.Outbox{{Source: "shop", Stale: true}}, healthy),
		Unknown: OfSubscriber(s, topic, nil, nil),
	} {
		if got.State != want {
			t.Errorf("got %s, want %s", got.State, want)
		}
	}
}
