//go:build full

package admin

import (
	"context"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/access"
	"jetmesh/admin/internal/bulk"
	"jetmesh/admin/internal/jobs"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

// What was asked for with a token that is revoked does not go on; jobs of others do.
//
//test:race
func TestRevokedTokenCancelsItsJobs(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h firstFails
	env.Handle(h.on("orders"))
	s := jobsService(t, env)
	ids := failed(t, env, "orders", 20)
	token, _, err := s.Tokens.Create(t.Context(), "console", []string{"*"}, 0)
	if err != nil {
		t.Fatal(err)
	}
	ask := func(who access.Actor, ids []string, perSecond int) string {
		r, err := s.Bulk.ReplayEvents(access.WithActor(t.Context(), who), bulk.EventBatch{Body: &eventBatch{Ids: ids, PerSecond: perSecond}})
		if err != nil {
			t.Fatal(err)
		}
		return startedJob(t, r).Id
	}
	revoked := access.Actor{Name: token.Name, TokenID: token.ID}
	midst, steps := make(chan struct{}), 0
	s.Jobs.runner.Sleep = func(ctx context.Context, _ time.Duration) {
		steps++
		if steps != 5 {
			return
		}
		close(midst)
		for ctx.Err() == nil && !s.Tokens.store.Revoked(token.ID) {
			time.Sleep(10 * time.Millisecond)
		}
	}
	env.Run("tokens", s.Tokens.Run)
	env.Run("jobs", s.Jobs.Run)
	job := ask(revoked, ids[:10], 1)
	<-midst
	if _, err := s.Tokens.Revoke(t.Context(), token.ID); err != nil {
		t.Fatal(err)
	}
	if got := awaitJob(t, s, job); got.State != client.JobStateCancelled || got.Done != 4 || got.Replayed != 4 {
		t.Errorf("in its midst: got %+v; want State %v, Done 4, Replayed 4", got, client.JobStateCancelled)
	}
	if got := awaitJob(t, s, ask(revoked, ids[4:10], 0)); got.State != client.JobStateCancelled || got.Done != 0 {
		t.Errorf("before it began: got %+v; want State %v, Done 0", got, client.JobStateCancelled)
	}
	if got := awaitJob(t, s, ask(access.Actor{Name: "other", TokenID: "abcdefghij"}, ids[4:], 0)); got.State != client.JobStateSucceeded || got.Replayed != 16 {
		t.Errorf("of another token: got %+v; want State %v, Replayed 16", got, client.JobStateSucceeded)
	}
}

func TestJobThatIsCancelledBetweenProcessesKeepsItsCount(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h firstFails
	env.Handle(h.on("orders"))
	ids := failed(t, env, "orders", 40)
	for i, c := range []struct{ killed, revoked bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		s := jobsService(t, env)
		runner := s.Jobs.runner
		midst, steps := make(chan struct{}), 0
		runner.Sleep = func(ctx context.Context, _ time.Duration) {
			steps++
			if steps == 5 {
				close(midst)
				<-ctx.Done()
			}
		}
		stop := env.Run("jobs", s.Jobs.Run)
		id := replayEvents(t, s, eventBatch{Ids: ids[i*10:][:10], PerSecond: 1}).Id
		<-midst
		stop()

		doc, revision, err := runner.Load(t.Context(), id)
		if err != nil {
			t.Fatal(err)
		}
		if c.killed {
			doc.Holder = "dead"
			doc.UpdatedAt = doc.UpdatedAt.Add(-time.Hour)
		}
		doc.Canceled = c.revoked // as the next worker notes a revocation
		if _, err := runner.Put(t.Context(), jobs.Key(id), doc, revision, time.Hour); err != nil {
			t.Fatal(err)
		}
		if c.revoked {
			stop = env.Run("other jobs", jobsService(t, env).Jobs.Run)
			awaitJob(t, s, id)
			stop()
			doc, _, err = runner.Load(t.Context(), id)
		} else {
			doc, err = runner.Cancel(t.Context(), id)
		}
		if err != nil {
			t.Fatal(err)
		}
		got := s.Bulk.JobOf(doc)
		if got.Done != 4 || got.Replayed != 4 || got.Undercounted != c.killed {
			t.Errorf("%+v: got %+v; want Done 4, Replayed 4, Undercounted %v", c, got, c.killed)
		}
	}
}
