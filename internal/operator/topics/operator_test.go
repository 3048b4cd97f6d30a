//go:build full

package topics_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/topics"
	"jetmesh/internal/upkeep"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestOnlyAnOperatorRemovesAndRenewsASubscriber(t *testing.T) {
	t.Parallel()
	e, ctx := newEnv(t), t.Context()
	e.relay()
	e.publish(1, 3)
	_, stop := e.Handle(e.loyalty(mesh.FromOldest))
	e.expectSeen([2]int{1, 3})
	if done, err := e.op.Subscribe(ctx, "loyalty", placed.Type, mesh.FromNow); err != nil || done.Changed || !done.Start.IsZero() {
		t.Errorf("subscribing again: got %+v and error %v, want no change", done, err)
	}
	for _, want := range []bool{true, false} {
		if done, err := e.op.Unsubscribe(ctx, "loyalty", placed.Type); err != nil || done.Changed != want {
			t.Errorf("unsubscribe: got %+v and error %v, want changed %t", done, err, want)
		}
	}
	meshtest.Await(t, "the tombstone", func() bool { return e.count("mesh.topic_subscriber where removed") == 1 })
	stop()
	e.Handle(e.loyalty(mesh.FromOldest))
	e.publish(4, 6)
	if topic := e.awaitPublished(6).Topics[0]; len(topic.Subscribers) != 0 || !slices.Equal(topic.Unsubscribed, []string{"loyalty"}) || e.count("mesh.outbox") != 3 {
		t.Errorf("got %+v and %d copies, want loyalty unsubscribed and 3 copies", topic, e.count("mesh.outbox"))
	}
	if done, err := e.op.Subscribe(ctx, "loyalty", placed.Type, mesh.FromOldest); err != nil || !done.Changed || !done.Known {
		t.Errorf("renewing: got %+v and error %v, want a change", done, err)
	}
	e.expectSeen([2]int{1, 6})
}

func TestRelayStoresAnUnsubscribeBeforeItStops(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	_, stop := e.Relay(outbox.RelayConfig{PollInterval: time.Second})
	e.Handle(e.loyalty(mesh.FromOldest))
	e.publish(1, 1)
	e.expectSeen([2]int{1, 1})
	_, err := e.op.Unsubscribe(t.Context(), "loyalty", placed.Type)
	e.check(err)
	stop()
	if e.count("mesh.topic_subscriber where removed") != 1 {
		t.Error("only NATS knows of the unsubscribe")
	}
}

func TestSubscribingAgainAfterALostStoreKeepsThePlace(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	stop := e.relay()
	e.publish(1, 3)
	e.awaitPublished(3)
	stop()
	// The database knows a subscriber that is behind, and NATS knows nothing.
	e.exec(`update mesh.topic_event set numbered_at = numbered_at - interval '1 hour';
		insert into mesh.topic_subscriber (consumer, event_type) values ('loyalty', 'order.placed')`)
	stream, err := e.op.Mesh.JetStream().Stream(t.Context(), kv.Stream(e.op.Mesh.Names.FloorsBucket()))
	e.check(err)
	e.check(stream.Purge(t.Context()))

	_, err = e.op.Subscribe(t.Context(), "loyalty", placed.Type, mesh.FromNow)
	e.check(err)
	e.relay()
	e.Handle(e.loyalty(mesh.FromNow))
	e.publish(4, 6)
	e.expectSeen([2]int{1, 6})
}

func TestWrongInputIsRefused(t *testing.T) {
	t.Parallel()
	e, ctx := newEnv(t), t.Context()
	e.check(engine.Of(e.op.Mesh).Place(ctx, mesh.Tap("stats", mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))))
	for _, c := range []struct {
		field, consumer, eventType string
		from                       mesh.From
	}{
		{"consumer", "stats", "a", mesh.FromNow},
		{"consumer", "a.>", "a", mesh.FromNow},
		{"eventType", "a", "order.*", mesh.FromNow},
		{"from", "a", "a", mesh.From{}},
		{"from", "a", "a", mesh.FromTime(time.Now().Add(time.Hour))},
	} {
		_, err := e.op.Subscribe(ctx, c.consumer, c.eventType, c.from)
		if field := (*mesh.FieldError)(nil); !errors.As(err, &field) || field.Field != c.field {
			t.Errorf("%+v: got %v, want an error about %s", c, err, c.field)
		}
	}
	if _, err := e.op.Unsubscribe(ctx, "a", "a"); !errors.Is(err, topics.ErrNotSubscribed) {
		t.Errorf("unsubscribe: got %v, want ErrNotSubscribed", err)
	}
	if _, err := e.rebuild(topics.RebuildOptions{}); !errors.Is(err, topics.ErrNotSubscribed) {
		t.Errorf("rebuild: got %v, want ErrNotSubscribed", err)
	}
	if err := e.op.SetRetention(ctx, "a", topics.Retention(time.Second)); !errors.As(err, new(*mesh.FieldError)) {
		t.Errorf("a retention of 1s: got %v, want a FieldError", err)
	}
}

func TestRetentionIsStoredAndListed(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.relay()
	for _, c := range [][2]string{{"90d", "90d"}, {"forever", "forever"}, {"default", "7d"}} {
		r, err := topics.ParseRetention(c[0])
		e.check(err)
		e.check(e.op.SetRetention(t.Context(), placed.Type, r))
		e.awaitList("retention "+c[1], func(l topics.Listing) bool {
			return len(l.Topics) == 1 && l.Topics[0].Logs[0].Retention.String() == c[1]
		})
	}
}

func TestListSumsOutboxesAndMarksStaleOnes(t *testing.T) {
	t.Parallel()
	e, ctx := newEnv(t), t.Context()
	_, err := e.op.Subscribe(ctx, "loyalty", "a", mesh.FromOldest)
	e.check(err)
	const gone = "0198c0de-0000-7000-8000-000000000001"
	now, old := time.Now().UTC(), time.Now().Add(-time.Hour).UTC()
	store := subscribers.Open(e.op.Mesh.JetStream(), e.op.Mesh.Names)
	e.check(store.PutReport(ctx, subscribers.Report{Source: gone, Name: "first", At: old,
		Types:     map[string]subscribers.TypeReport{"a": {Published: 5, Kept: 4, Oldest: old}, "b": {Published: 1}},
		Consumers: map[string]subscribers.Progress{"loyalty": {Lag: map[string]int64{"a": 3}, Stopped: subscribers.StoppedExhausted}}}))
	e.check(store.PutReport(ctx, subscribers.Report{Source: "2", Name: "second", At: now.Add(time.Hour),
		Types:     map[string]subscribers.TypeReport{"a": {Published: 2, Kept: 2, Oldest: now}},
		Consumers: map[string]subscribers.Progress{"loyalty": {Lag: map[string]int64{"a": 1}, Stopped: subscribers.StoppedUnsettled}}}))
	list, err := e.op.List(ctx)
	e.check(err)
	a, b := list.Topics[0], list.Topics[1]
	if s := a.Subscribers[0]; a.Published != 7 || a.Kept != 6 || !a.Oldest.Equal(old) || s.Lag != 4 || s.Stopped != topics.StoppedExhausted ||
		len(b.Subscribers) != 0 || !list.Outboxes[0].Stale {
		t.Errorf("got %+v, want 7 events, 6 kept, lag 4, exhausted, b without subscribers, and the first outbox stale", list)
	}
	if subs, err := engine.Of(e.op.Mesh).Registry.Subscriptions(ctx); err != nil || len(subs) != 0 {
		t.Errorf("got subscriptions %+v and error %v, want none: documents of topics are no checkpoints", subs, err)
	}
	_, err = upkeep.ForgetOutbox(ctx, e.op.Mesh, gone, nil)
	e.check(err)
	if list, err := e.op.List(ctx); err != nil || len(list.Outboxes) != 1 || len(list.Topics) != 1 {
		t.Errorf("after forgetting an outbox: got %+v and error %v, want one outbox and one type", list, err)
	}
}

func TestGiveUpUnsubscribes(t *testing.T) {
	t.Parallel()
	e, ctx := newEnv(t), t.Context()
	e.relay()
	for _, eventType := range []string{placed.Type, "other"} {
		_, err := e.op.Subscribe(ctx, "fax", eventType, mesh.FromOldest)
		e.check(err)
	}
	e.publish(1, 5)
	meshtest.Await(t, "the copies", func() bool { return e.count("mesh.outbox") == 5 })
	for _, c := range []struct {
		operator.Unwanted
		want operator.GivenUp
	}{
		{operator.Unwanted{Consumer: "fax", Before: time.Now().Add(-time.Hour)}, operator.GivenUp{}},
		{operator.Unwanted{Consumer: "fax", Types: []string{"other"}}, operator.GivenUp{Unsubscribed: 1}},
		{operator.Unwanted{Consumer: "fax"}, operator.GivenUp{Unsubscribed: 1, Unpublished: 5}},
	} {
		if got, err := (operator.Operator{DB: e.Pool, Mesh: e.op.Mesh}).GiveUp(ctx, c.Unwanted, operator.Action{}); err != nil || got != c.want {
			t.Errorf("%+v: got %+v and error %v, want %+v", c.Unwanted, got, err, c.want)
		}
	}
}

func TestAMovedConsumerKeepsItsPlace(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.relay()
	e.publish(1, 3)
	e.awaitPublished(3)
	e.exec(`update mesh.topic_event set numbered_at = numbered_at - interval '1 hour'`)
	_, stop := e.Handle(e.loyalty(mesh.FromNow))
	meshtest.Await(t, "the subscriber", func() bool { return e.count("mesh.topic_subscriber") == 1 })
	e.publish(4, 6)
	e.expectSeen([2]int{4, 6})
	stop()
	e.publish(7, 9)
	_, err := operator.Operator{DB: e.Pool, Mesh: e.op.Mesh}.Move(t.Context(), mesh.Move{From: "loyalty", To: "points"}, operator.MoveOptions{})
	e.check(err)
	moved := e.loyalty(mesh.FromOldest) // the new owner's start must not apply
	moved.Name = "points"
	e.Handle(moved)
	e.publish(10, 12)
	e.expectSeen([2]int{4, 12})
}

// copyWithBacklog returns a copy of an outbox whose subscriber has handled 1 to 3, while 4 to 6 wait in the log.
func copyWithBacklog(t *testing.T) *env {
	e := newEnv(t)
	stopRelay := e.relay()
	_, stopHandler := e.Handle(e.loyalty(mesh.FromOldest))
	e.publish(1, 3)
	e.AwaitCount(outbox.StatusDispatched, 3)
	stopHandler()
	stopRelay()
	e.publish(4, 6)
	return envOf(t, e.Copy())
}

func TestAnAdoptedCopyGoesOn(t *testing.T) {
	t.Parallel()
	e := copyWithBacklog(t)
	op := operator.Operator{DB: e.Pool, Mesh: e.op.Mesh}
	meshtest.Await(t, "the adoption", func() bool {
		adoption, err := op.Adoption(t.Context())
		return err == nil && op.Adopt(t.Context(), adoption) == nil
	})
	e.relay()
	e.Handle(e.loyalty(mesh.FromOldest))
	e.expectSeen([2]int{1, 6})
	if list := e.awaitPublished(6); len(list.Outboxes) != 1 {
		t.Errorf("got outboxes %+v, want one", list.Outboxes)
	}
}

func TestADetachedCloneDeliversOnlyItsOwnEvents(t *testing.T) {
	t.Parallel()
	e := copyWithBacklog(t)
	_, err := operator.DefaultSchema.Detach(t.Context(), e.Pool)
	e.check(err)
	e.exec(`truncate seen, mesh.inbox`)
	e.relay()
	sub := e.loyalty(mesh.FromOldest)
	sub.AnyDatabase = true // its name is bound to the original
	e.Handle(sub)
	e.publish(7, 9)
	e.expectSeen([2]int{7, 9})
}
