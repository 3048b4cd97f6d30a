package snapshot

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/eventstate"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/published"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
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
	snap := Snapshot{rows: newRowStates(operator.StateCounts{}, published.Uncopied{ByConsumer: map[string]int{"search": 100_000}, Capped: []string{"search"}})}
	got := fmt.Sprint(snap.sumOf(snap.rows, []string{"search"}).AtLeast, snap.sumOf(snap.rows, []string{"mail"}).AtLeast, snap.States().AtLeast)
	if want := "[withoutCopy] [] [withoutCopy]"; got != want {
		t.Errorf("got %s for search, mail and the outbox; want %s", got, want)
	}
}

func TestEventForTapsAloneLacksNoSubscriber(t *testing.T) {
	snap := Snapshot{At: time.Now(), Subscriptions: []meshtype.SubscriptionState{
		{Name: "lost", Kind: meshtype.KindOwner, Consumers: []string{"claimed"}},
	}}
	types := map[string]time.Time{mesh.AnyType: time.Now()}
	snap.Taps = taps.All{
		"stats-on-tapped": {Source: "tapped", Types: types}, "stats-on-claimed": {Source: "claimed", Types: types},
		"removed-on-left": {Source: "left", RemovedAt: time.Now()},
	}
	x := snap.Explainer(t.Context(), nil)
	codeOf := func(e mesh.Event) string {
		_, _, why := x.Explain(&store.Row{Event: e, Status: outbox.StatusPending}, eventstate.StoredWait{})
		return string(why.Code)
	}
	for consumer, want := range map[string]string{"tapped": queued, "claimed": noSubscription, "left": noSubscription, "other": noSubscription} {
		if got := codeOf(mesh.Event{ID: "1", Consumer: consumer}); got != want {
			t.Errorf("%s: got %s, want %s", consumer, got, want)
		}
	}
	if got := codeOf(mesh.Event{ID: "1", Consumer: "tapped", Headers: map[string]string{mesh.PublishedIDHeader: "2"}}); got != noSubscription {
		t.Errorf("got %s for the copy of a published event, want %s", got, noSubscription)
	}
}
