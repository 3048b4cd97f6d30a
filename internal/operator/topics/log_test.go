//go:build full

package topics_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/operator/topics"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestCopyKeepsItsPositionInEditsAndRebuilds(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.relay()
	got := make(chan mesh.Event, 10)
	e.Handle(mesh.Handle(placed.Subscriber("loyalty", mesh.FromOldest), func(_ context.Context, d mesh.Delivery[int]) error {
		got <- d.Event
		return mesh.Permanent(errors.New("a bad payload"))
	}))
	e.Write(meshtest.Event("nobody")) // so that rows and positions have different numbers
	e.publish(1, 1)
	first := <-got
	if first.Position != 1 || first.LoggedAt.IsZero() || first.Source == "" {
		t.Fatalf("got %+v, want position 1, a time and a source", first)
	}
	next := func() mesh.Event {
		t.Helper()
		again := <-got
		if again.Position != 1 || !again.LoggedAt.Equal(first.LoggedAt) {
			t.Fatalf("got %+v, want the place of %+v", again, first)
		}
		return again
	}
	op, last := operator.Operator{DB: e.Pool, Mesh: e.op.Mesh}, first
	for range 2 {
		e.AwaitStatus(last.ID, outbox.StatusFailed)
		_, err := meshtest.Replace(t.Context(), op, last.ID, operator.Edit{Payload: []byte("2")}, operator.Action{By: "ada"})
		e.check(err)
		last = next()
	}
	e.AwaitStatus(last.ID, outbox.StatusFailed)
	e.awaitPublished(1)
	done, err := e.rebuild(topics.RebuildOptions{})
	e.check(err)
	if len(done.Warnings) != 1 || !strings.Contains(done.Warnings[0], "edited") {
		t.Errorf("got the warnings %q, want one of the edit", done.Warnings)
	}
	e.resume()
	next()
	if _, err := op.Replay(t.Context(), last.ID, operator.Action{By: "ada"}); !operator.Refused(err) || !strings.Contains(err.Error(), "a rebuild") {
		t.Errorf("replay of an edit from before the rebuild: got %v, want a refusal", err)
	}
}

func TestStartLeavesOutWhatWaitedForARelayIfPostgresTracksCommits(t *testing.T) {
	t.Parallel()
	server := meshtest.NewPostgres(t)
	e := envOf(t, meshtest.On(t, server.Pool, meshtest.New(t).NC))
	e.exec(`alter system set track_commit_timestamp = on`)
	server.StopAndStart(t)
	e.Pool.Reset()
	e.publish(1, 3)
	open, err := e.Pool.Begin(t.Context())
	e.check(err)
	defer open.Rollback(t.Context())
	_, err = outbox.New(nil).Publish(t.Context(), open, placed.New("0", 4))
	e.check(err)
	m, _ := e.Handle(e.loyalty(mesh.FromTime(time.Now())))
	e.check(engine.Of(m).WaitStarted(t.Context()))
	e.check(open.Commit(t.Context()))
	e.publish(5, 5)
	e.relay()
	e.expectSeen([2]int{4, 5})
}
