package snapshot

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"jetmesh/internal/eventstate"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/published"
)

func TestCostlyCountRestsAndFailedCountIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var snap Snapshot
		counts := 0
		refreshForAMinute := func(takes time.Duration, rows *rowStates, err error) {
			counts = 0
			for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(activeInterval) {
				_ = snap.recount(func() (*rowStates, error) {
					counts++
					time.Sleep(takes)
					return rows, err
				})
			}
		}
		refreshForAMinute(time.Millisecond, &rowStates{}, nil)
		if counts != 30 {
			t.Errorf("%d cheap counts, want one at each refresh", counts)
		}
		refreshForAMinute(2*time.Second, &rowStates{}, nil)
		if counts != 5 || snap.States() == nil {
			t.Errorf("%d costly counts with the result %+v, want 5, and the result kept between them", counts, snap.States())
		}
		refreshForAMinute(QueryTimeout, nil, context.DeadlineExceeded)
		if got := snap.States(); got != nil {
			t.Errorf("after counts have failed, got %+v; want none", got)
		}
	})
}

func TestLaggingSubscriberCapsOnlyItsOwnCount(t *testing.T) {
	snap := Snapshot{rows: newRowStates(outbox.StateCounts{}, published.Uncopied{ByConsumer: map[string]int{"search": 100_000}, Capped: []string{"search"}})}
	got := fmt.Sprint(snap.sumOf(snap.rows, []string{"search"}).AtLeast, snap.sumOf(snap.rows, []string{"mail"}).AtLeast, snap.States().AtLeast)
	if want := "[withoutCopy] [] [withoutCopy]"; got != want {
		t.Errorf("got %s for search, mail and the outbox; want %s", got, want)
	}
}

func TestEventForTapsAloneLacksNoSubscriber(t *testing.T) {
	snap := Snapshot{At: time.Now(), Subscriptions: []mesh.SubscriptionState{
		{Name: "lost", Kind: mesh.KindOwner, Consumers: []string{"claimed"}},
		{Name: "stats", Kind: mesh.KindTap, Consumers: []string{"tapped", "claimed"}, Durable: &mesh.Durable{}},
		{Name: "removed", Kind: mesh.KindTap, Consumers: []string{"tapped", "left"}},
	}}
	x := snap.Explainer(t.Context(), nil)
	for consumer, want := range map[string]string{"tapped": queued, "claimed": noSubscription, "left": noSubscription, "other": noSubscription} {
		if _, _, why := x.Explain(&outbox.Row{Event: mesh.Event{Consumer: consumer}, Status: outbox.StatusPending}, eventstate.StoredWait{}); why.Code != want {
			t.Errorf("%s: got %+v, want the code %s", consumer, why, want)
		}
	}
}
