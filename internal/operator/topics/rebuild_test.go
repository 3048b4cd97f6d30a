package topics_test

import (
	"errors"
	"testing"
	"time"

	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/operator/topics"
	"jetmesh/mesh"
)

func (e *env) rebuild(opts topics.RebuildOptions) (topics.Rebuilt, error) {
	return e.op.Rebuild(e.t.Context(), "loyalty", mesh.FromOldest, opts)
}

func TestRebuildPicksARunAboveEveryReport(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.Handle(e.loyalty(mesh.FromOldest))
	e.awaitList("an owner", func(l topics.Listing) bool {
		return len(l.Topics) == 1 && l.Topics[0].Subscribers[0].Subscription != ""
	})
	store := subscribers.Open(e.op.Mesh.JetStream(), e.op.Mesh.Names)
	e.check(store.PutReport(t.Context(), subscribers.Report{Source: "a", Consumers: map[string]subscribers.Progress{"loyalty": {Run: 4}}}))
	if done, err := e.rebuild(topics.RebuildOptions{Wait: time.Millisecond}); done.Run != 5 || !errors.Is(err, topics.ErrUnfinished) {
		t.Errorf("got %+v and error %v, want run 5 and ErrUnfinished", done, err)
	}
}
