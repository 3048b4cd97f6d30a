//go:build full

package admin

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/bulk"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/idempotency"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// A process of its own that works on jobs until it is killed.
func init() {
	dsn := os.Getenv("JETMESH_TEST_JOBS_DSN")
	if dsn == "" {
		return
	}
	err := func() error {
		pool, err := pgxpool.New(context.Background(), dsn)
		if err != nil {
			return err
		}
		nc, err := mesh.Connect(os.Getenv("JETMESH_TEST_JOBS_NATS"))
		if err != nil {
			return err
		}
		m, err := mesh.New(nc, mesh.Config{})
		if err != nil {
			return err
		}
		a, err := New(Config{DB: pool, Mesh: m, Logger: zerolog.Nop()})
		if err != nil {
			return err
		}
		// It never gets to the end of its job, however late it is killed.
		steps, sleep := 0, a.Service.Jobs.runner.Sleep
		a.Service.Jobs.runner.Sleep = func(ctx context.Context, d time.Duration) {
			steps++
			if steps > 6 {
				<-ctx.Done()
			}
			sleep(ctx, d)
		}
		return a.Service.Jobs.Run(context.Background())
	}()
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

func getJob(tb testing.TB, s *jobsServer, id string) client.Job {
	tb.Helper()
	r, err := s.Bulk.GetJob(tb.Context(), byID{Id: id})
	if err != nil {
		tb.Fatal(err)
	}
	return r.Body.(client.Job)
}

// The process that works on a job is killed in the middle; two others are there. Meanwhile other events fail.
//
//test:slow
func TestJobOfAKilledProcessGoesOn(t *testing.T) {
	server, nc := natstest.Start(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	env.Relay(outbox.RelayConfig{})
	var h firstFails
	env.Handle(h.on("orders"))
	s := jobsService(t, env)
	const n = 1500
	chosen := failed(t, env, "orders", n)
	job := replayEvents(t, s, eventBatch{Filter: &client.EventFilter{Consumer: client.Values{"orders"}}, PerSecond: 800, Reason: "it is back"})
	if job.Total != n || job.Replayed != 0 || job.State != client.JobStateRunning {
		t.Fatalf("got job %+v; want Total %v, Replayed 0, State %v", job, n, client.JobStateRunning)
	}
	late := failed(t, env, "orders", 20)

	child := exec.Command(os.Args[0])
	child.Env = append(os.Environ(), "JETMESH_TEST_JOBS_DSN="+env.Pool.Config().ConnString(), "JETMESH_TEST_JOBS_NATS="+server.URL())
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	dispatched := func() int { return env.Count(outbox.StatusDispatched) + env.Count(outbox.StatusPending) }
	meshtest.Await(t, "the job to be in the middle", func() bool { return dispatched() > 100 })
	if err := child.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	child.Wait()
	if got := getJob(t, s, job.Id); !got.FinishedAt.IsZero() {
		t.Fatalf("the job had ended before: %+v", got)
	}
	other := jobsService(t, env)
	env.Run("jobs", s.Jobs.Run)
	env.Run("other jobs", other.Jobs.Run)
	if got := awaitJob(t, other, job.Id); got.State != client.JobStateSucceeded || got.Done != n || got.Replayed != n || got.RefusedCount != 0 || got.Reason != "it is back" {
		t.Errorf("got job %+v; want State %v, Done %v, Replayed %v, RefusedCount 0, Reason \"it is back\"", got, client.JobStateSucceeded, n, n)
	}
	env.AwaitCount(outbox.StatusDispatched, n)
	for _, id := range chosen {
		if row, _ := env.Row(id); row.Generation != 1 || h.times(id) != 2 {
			t.Fatalf("event %s has generation %d and was handled %d times", id, row.Generation, h.times(id))
		}
	}
	for _, id := range late {
		if row, _ := env.Row(id); row.Status != outbox.StatusFailed || h.times(id) != 1 {
			t.Errorf("event %s, which was not chosen, is %s", id, row.Status)
		}
	}
	meshtest.Await(t, "the list of jobs to be empty", func() bool {
		queue, err := s.Jobs.runner.Queue(t.Context())
		return err == nil && len(queue) == 0
	})
}

func TestJobsRefuseAndTellWhy(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h firstFails
	env.Handle(h.on("orders"))
	s := jobsService(t, env)
	ids := failed(t, env, "orders", 6)
	done, skipped, unknown := ids[0], ids[1], uuid.NewString()
	if _, err := s.Operator.Dispatch(t.Context(), done, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	batch := eventBatch{Ids: append(slices.Clone(ids), unknown, "no-id", ids[5])}
	batch.DryRun = true
	r, err := s.Bulk.ReplayEvents(t.Context(), bulk.EventBatch{Body: &batch})
	if err != nil {
		t.Fatal(err)
	}
	if p := r.Body.(client.BatchPreview); p.Count != 5 || len(p.Refused) != 3 || p.Refused[0].Id != done || p.Refused[0].Status != outbox.StatusDispatched {
		t.Errorf("got dry run %+v; want Count 5, 3 Refused, Refused[0].Id %v, Refused[0].Status %v", p, done, outbox.StatusDispatched)
	}
	if n := env.Count(outbox.StatusFailed); n != 5 {
		t.Errorf("%d failed after the dry run", n)
	}
	r, err = s.Bulk.ReplayEvents(t.Context(), bulk.EventBatch{Body: &eventBatch{DryRun: true, Filter: &client.EventFilter{Status: client.Values{"failed"}}}})
	if p := r.Body.(client.BatchPreview); err != nil || p.Count != 5 || len(p.Refused) != 0 {
		t.Errorf("got dry run %+v, %v; want Count 5, 0 Refused", p, err)
	}
	batch.DryRun = false
	job := replayEvents(t, s, batch)
	if _, err := s.Operator.Skip(t.Context(), skipped, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	env.Run("jobs", s.Jobs.Run)
	got := awaitJob(t, s, job.Id)
	if got.State != client.JobStateSucceeded || got.Total != 8 || got.Done != 8 || got.Replayed != 4 || got.RefusedCount != 4 || len(got.Refused) != 4 {
		t.Fatalf("got job %+v; want State %v, Total 8, Done 8, Replayed 4, RefusedCount 4, 4 Refused", got, client.JobStateSucceeded)
	}
	why := map[string]string{}
	for _, f := range got.Refused {
		why[f.Id] = f.Code + " " + f.Status
		if f.Detail == "" || strings.Contains(f.Detail, "$id") {
			t.Errorf("got refusal %+v; want non-empty Detail, Detail without \"$id\"", f)
		}
	}
	for id, want := range map[string]string{done: "illegal_transition dispatched", skipped: "illegal_transition skipped", unknown: "not_found ", "no-id": "invalid_request "} {
		if why[id] != want {
			t.Errorf("%s was refused as %q, not %q", id, why[id], want)
		}
	}
	env.AwaitCount(outbox.StatusDispatched, 5)

	// A filter finds the skipped one; a list of jobs shows both, the latest first.
	second := awaitJob(t, s, replayEvents(t, s, eventBatch{Filter: &client.EventFilter{Status: client.Values{"skipped"}}}).Id)
	if second.Total != 1 || second.Replayed != 1 {
		t.Errorf("got job %+v; want Total 1, Replayed 1", second)
	}
	page := func(cursor string) client.JobPage {
		r, err := s.Bulk.ListJobs(t.Context(), handler.In[client.ListJobsParams, handler.None]{Params: client.ListJobsParams{Limit: 1, Cursor: cursor}})
		if err != nil {
			t.Fatal(err)
		}
		return r.Body.(client.JobPage)
	}
	first := page("")
	rest := page(first.NextCursor)
	if len(first.Items) != 1 || first.Items[0].Id != second.Id || len(rest.Items) != 1 || rest.Items[0].Id != job.Id || rest.NextCursor != "" {
		t.Errorf("got jobs %+v, %+v; want 1 Items, Items[0].Id %v, 1 Items, Items[0].Id %v, NextCursor \"\"", first, rest, second.Id, job.Id)
	}
	if _, err := s.Bulk.ReplayEvents(t.Context(), bulk.EventBatch{Body: &eventBatch{}}); problem.Of(err).Status != 422 {
		t.Errorf("neither ids nor a filter: got %v; want status 422", err)
	}
}

func TestJobsKeepTheirPaceAndEndWhenCancelled(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h firstFails
	env.Handle(h.on("orders"))
	s := jobsService(t, env)
	failed(t, env, "orders", 60)
	cancel := func(id string) (client.Job, error) {
		r, err := s.Bulk.CancelJob(t.Context(), handler.In[client.CancelJobParams, client.Action]{Id: id, Body: &client.Action{}})
		if err != nil {
			return client.Job{}, err
		}
		return r.Body.(client.Job), nil
	}
	all := eventBatch{Filter: &client.EventFilter{Consumer: client.Values{"orders"}}, PerSecond: 1}
	if j, err := cancel(replayEvents(t, s, all).Id); err != nil || j.State != client.JobStateCancelled || j.FinishedAt.IsZero() || j.Done != 0 {
		t.Errorf("a job that waits: got %+v, %v; want a finished, cancelled job with Done 0", j, err)
	}
	// The job does not sleep: it is asked until when it would.
	began := time.Now()
	var longest atomic.Int64
	halt, halted := make(chan struct{}), make(chan struct{})
	steps := 0
	s.Jobs.runner.Sleep = func(_ context.Context, d time.Duration) {
		longest.Store(max(longest.Load(), int64(time.Since(began)+d)))
		steps++
		if steps == 40 {
			close(halted)
			<-halt
		}
	}
	env.Run("jobs", s.Jobs.Run)
	job := replayEvents(t, s, all)
	<-halted
	if j, err := cancel(job.Id); err != nil || j.State != client.JobStateCancelled {
		t.Errorf("got %+v, %v; want State %v", j, err, client.JobStateCancelled)
	}
	awaitHeartbeat(t, s.Jobs.runner, job.Id)
	close(halt)
	got := awaitJob(t, s, job.Id)
	if got.State != client.JobStateCancelled || got.Done != 39 || got.Replayed != got.Done {
		t.Errorf("got job %+v; want State %v, Done 39, Replayed %v", got, client.JobStateCancelled, got.Done)
	}
	if rest := env.Count(outbox.StatusFailed); rest != 60-got.Done {
		t.Errorf("%d are left, %d were done; want 60 in all", rest, got.Done)
	}
	if d := time.Duration(longest.Load()); d < 38*time.Second {
		t.Errorf("39 events at 1 per second had waited for %s", d)
	}
	if _, err := cancel(job.Id); problem.Of(err).Status != 409 || problem.Of(err).CurrentStatus != "cancelled" {
		t.Errorf("cancelled twice: got %v; want status 409 with the current status cancelled", err)
	}
	if _, err := cancel(uuid.NewString()); problem.Of(err).Status != 404 {
		t.Errorf("an unknown job: got %v; want status 404", err)
	}
}

// A target that fails for good is refused by itself, and does not keep the job from its end.
func TestJobRefusesATargetThatFailsForGood(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h firstFails
	env.Handle(h.on("orders"))
	s := jobsService(t, env)
	ids := failed(t, env, "orders", 3)
	batch := eventBatch{Ids: ids}
	job := replayEvents(t, s, batch)
	if _, err := s.Mesh.JetStream().Publish(t.Context(), "$KV."+s.Mesh.Names.FailuresBucket()+".orders."+ids[1], []byte("no record")); err != nil {
		t.Fatal(err)
	}
	env.Run("jobs", s.Jobs.Run)
	got := awaitJob(t, s, job.Id)
	if got.State != client.JobStateSucceeded || got.Replayed != 2 || got.RefusedCount != 1 || got.Refused[0].Id != ids[1] || got.Refused[0].Code != problem.CodeInternal {
		t.Errorf("got job %+v; want State %v, Replayed 2, RefusedCount 1, Refused[0].Id %v, Refused[0].Code %v", got, client.JobStateSucceeded, ids[1], problem.CodeInternal)
	}
}

// A repeat of what was refused only for the moment is tried again; of what was decided it gets the first answer.
func TestRefusalOfTheMomentIsNotKept(t *testing.T) {
	t.Parallel()
	s := jobsService(t, meshtest.New(t))
	r := idempotency.NewStore(s.Mesh)
	for _, c := range []struct {
		status int
		code   string
		kept   bool
	}{{200, "", true}, {409, problem.CodeTransition, true}, {412, problem.CodePrecondition, true}, {409, problem.CodeConflict, false}, {429, problem.CodeTooMany, false}, {503, problem.CodeUnavailable, false}} {
		key := fmt.Sprint(c.status, c.code)
		_, name, mark, err := r.Begin(t.Context(), bucket.OutboxID{}, "token", key, "print")
		if err != nil {
			t.Fatal(err)
		}
		if err := r.End(t.Context(), name, mark, idempotency.Response{Fingerprint: "print", Status: c.status}, c.code); err != nil {
			t.Fatal(err)
		}
		if earlier, _, _, err := r.Begin(t.Context(), bucket.OutboxID{}, "token", key, "print"); err != nil || (earlier != nil) != c.kept {
			t.Errorf("%d %s: got %+v, %v; want a stored response: %v", c.status, c.code, earlier, err, c.kept)
		}
	}
}

// Whoever lost to another one is not told that it was done, whatever its If-Match would take.
func TestDecisionThatLostIsRefusedWhateverItMatches(t *testing.T) {
	t.Parallel()
	s := jobsService(t, meshtest.New(t))
	e, err := s.Commands.Enqueue(t.Context(), command.Command{Consumer: "pay", Type: "refund", AggregateType: "order", AggregateID: "1", Payload: []byte(`{}`)})
	if err != nil {
		t.Fatal(err)
	}
	lost := func(ctx context.Context, id string, _ command.Action) (command.Command, uint64, error) {
		cmd, revision, err := s.Commands.Get(ctx, id)
		return cmd, revision, errors.Join(command.ErrConflict, err)
	}
	for ifMatch, want := range map[string]int{"*": 409, "": 409, handler.ETag(fmt.Sprint(e.Revision)): 409} {
		if _, _, err := s.Ops.DecideCommand(t.Context(), e.Command.ID, ifMatch, command.Action{}, lost); err == nil || problem.Of(err).Status != want {
			t.Errorf("If-Match %q: got %v; want status %d", ifMatch, err, want)
		}
	}
}

// What a job replays is fixed when it is asked for: what fails later is not of it.
func TestSetOfAJobIsFixedWhenItIsAskedFor(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h firstFails
	env.Handle(h.on("orders"))
	s := jobsService(t, env) // nobody works on jobs yet
	chosen := failed(t, env, "orders", 5)
	job := replayEvents(t, s, eventBatch{Filter: &client.EventFilter{Consumer: client.Values{"orders"}, Status: client.Values{"failed"}}})
	later := failed(t, env, "orders", 3)
	if _, err := s.Operator.Replay(t.Context(), chosen[0], operator.Action{}); err != nil { // of the set, and by somebody else
		t.Fatal(err)
	}
	env.AwaitStatus(chosen[0], outbox.StatusDispatched)
	env.Run("jobs", s.Jobs.Run)
	if got := awaitJob(t, s, job.Id); got.Total != 5 || got.Done != 5 || got.Replayed != 4 || got.RefusedCount != 1 || got.Refused[0].Id != chosen[0] {
		t.Errorf("got %+v; want Total 5, Done 5, Replayed 4, RefusedCount 1, Refused[0].Id %v", got, chosen[0])
	}
	env.AwaitCount(outbox.StatusDispatched, 5)
	for _, id := range later {
		if row, _ := env.Row(id); row.Status != outbox.StatusFailed || row.Generation != 0 {
			t.Errorf("an event that failed later: %+v", row)
		}
	}
}
