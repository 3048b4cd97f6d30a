package admin

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/admin/api"
	"jetmesh/admin/internal/bucket"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/idempotency"
	"jetmesh/admin/internal/jobs"
	"jetmesh/admin/internal/problem"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/natstest"
	"jetmesh/internal/testkit/pgtest"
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

// jobsService has jobs that are taken over soon. They are at work only where a test runs them.
func jobsService(tb testing.TB, env *meshtest.Env) *Service {
	tb.Helper()
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	if err != nil {
		tb.Fatal(err)
	}
	a, err := New(Config{DB: env.Pool, Mesh: m, Logger: env.Log})
	if err != nil {
		tb.Fatal(err)
	}
	a.Service.Jobs.runner.Lease = 2 * time.Second
	return a.Service
}

// firstFails is a handler that gives up every event when it meets it first, and takes its replay.
type firstFails struct {
	mu  sync.Mutex
	got map[string]int
}

func (h *firstFails) on(consumer string) mesh.Subscription {
	return mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.got == nil {
			h.got = map[string]int{}
		}
		h.got[d.ID]++
		if d.Generation == 0 {
			return mesh.Permanent(errors.New("down"))
		}
		return nil
	})
}

func (h *firstFails) times(id string) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.got[id]
}

// failed writes events and waits until they have failed.
func failed(tb testing.TB, env *meshtest.Env, consumer string, n int) (ids []string) {
	tb.Helper()
	before := env.Count(outbox.StatusFailed)
	for len(ids) < n {
		events := make([]mesh.Event, min(n-len(ids), 500))
		for i := range events {
			events[i] = meshtest.Event(consumer)
		}
		for _, w := range env.Write(events...) {
			ids = append(ids, w.Row.ID)
		}
	}
	env.AwaitCount(outbox.StatusFailed, before+n)
	return ids
}

func replayEvents(tb testing.TB, s *Service, b api.EventReplayBatch) api.Job {
	tb.Helper()
	r, err := s.ReplayEvents(tb.Context(), api.ReplayEventsRequestObject{Body: &b})
	if err != nil {
		tb.Fatal(err)
	}
	return api.Job(r.(api.ReplayEvents202JSONResponse))
}

func getJob(tb testing.TB, s *Service, id string) api.Job {
	tb.Helper()
	r, err := s.GetJob(tb.Context(), api.GetJobRequestObject{Id: id})
	if err != nil {
		tb.Fatal(err)
	}
	return r.(api.GetJob200JSONResponse).Body
}

func awaitJob(tb testing.TB, s *Service, id string) (j api.Job) {
	tb.Helper()
	meshtest.Await(tb, "the job to end", func() bool {
		r, err := s.GetJob(tb.Context(), api.GetJobRequestObject{Id: id})
		if errors.Is(err, context.DeadlineExceeded) { // of a server that is busy
			return false
		}
		if err != nil {
			tb.Fatal(err)
		}
		j = r.(api.GetJob200JSONResponse).Body
		return !j.FinishedAt.IsZero()
	})
	return j
}

// The process that works on a job is killed in the middle; two others are there. Meanwhile other events fail.
func TestJobOfAKilledProcessGoesOn(t *testing.T) {
	server, nc := natstest.Start(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	env.Relay(outbox.RelayConfig{})
	var h firstFails
	env.Handle(h.on("orders"))
	s := jobsService(t, env)
	const n = 1500
	chosen := failed(t, env, "orders", n)
	job := replayEvents(t, s, api.EventReplayBatch{Filter: &api.EventFilter{Consumer: "orders"}, PerSecond: 800, Reason: "it is back"})
	if job.Total != n || job.Replayed != 0 || job.State != api.JobStateRunning {
		t.Fatalf("got job %+v; want Total %v, Replayed 0, State %v", job, n, api.JobStateRunning)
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
	if got := awaitJob(t, other, job.Id); got.State != api.JobStateSucceeded || got.Done != n || got.Replayed != n || got.RefusedCount != 0 || got.Reason != "it is back" {
		t.Errorf("got job %+v; want State %v, Done %v, Replayed %v, RefusedCount 0, Reason \"it is back\"", got, api.JobStateSucceeded, n, n)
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
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h firstFails
	env.Handle(h.on("orders"))
	s := jobsService(t, env)
	ids := failed(t, env, "orders", 6)
	done, skipped, unknown := ids[0], ids[1], uuid.NewString()
	if _, err := s.Operator.Dispatch(t.Context(), done, outbox.Action{}); err != nil {
		t.Fatal(err)
	}
	batch := api.EventReplayBatch{Ids: append(slices.Clone(ids), unknown, "no-id", ids[5])}
	batch.DryRun = true
	r, err := s.ReplayEvents(t.Context(), api.ReplayEventsRequestObject{Body: &batch})
	if err != nil {
		t.Fatal(err)
	}
	if p := r.(api.ReplayEvents200JSONResponse); p.Count != 5 || len(p.Refused) != 3 || p.Refused[0].Id != done || p.Refused[0].Status != outbox.StatusDispatched {
		t.Errorf("got dry run %+v; want Count 5, 3 Refused, Refused[0].Id %v, Refused[0].Status %v", p, done, outbox.StatusDispatched)
	}
	if n := env.Count(outbox.StatusFailed); n != 5 {
		t.Errorf("%d failed after the dry run", n)
	}
	r, err = s.ReplayEvents(t.Context(), api.ReplayEventsRequestObject{Body: &api.EventReplayBatch{DryRun: true, Filter: &api.EventFilter{Status: "failed"}}})
	if p := r.(api.ReplayEvents200JSONResponse); err != nil || p.Count != 5 || len(p.Refused) != 0 {
		t.Errorf("got dry run %+v, %v; want Count 5, 0 Refused", p, err)
	}
	batch.DryRun = false
	job := replayEvents(t, s, batch)
	if _, err := s.Operator.Skip(t.Context(), skipped, outbox.Action{}); err != nil {
		t.Fatal(err)
	}
	env.Run("jobs", s.Jobs.Run)
	got := awaitJob(t, s, job.Id)
	if got.State != api.JobStateSucceeded || got.Total != 8 || got.Done != 8 || got.Replayed != 4 || got.RefusedCount != 4 || len(got.Refused) != 4 {
		t.Fatalf("got job %+v; want State %v, Total 8, Done 8, Replayed 4, RefusedCount 4, 4 Refused", got, api.JobStateSucceeded)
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
	second := awaitJob(t, s, replayEvents(t, s, api.EventReplayBatch{Filter: &api.EventFilter{Status: "skipped"}}).Id)
	if second.Total != 1 || second.Replayed != 1 {
		t.Errorf("got job %+v; want Total 1, Replayed 1", second)
	}
	page := func(cursor string) api.JobPage {
		r, err := s.ListJobs(t.Context(), api.ListJobsRequestObject{Params: api.ListJobsParams{Limit: 1, Cursor: cursor}})
		if err != nil {
			t.Fatal(err)
		}
		return api.JobPage(r.(api.ListJobs200JSONResponse))
	}
	first := page("")
	rest := page(first.NextCursor)
	if len(first.Items) != 1 || first.Items[0].Id != second.Id || len(rest.Items) != 1 || rest.Items[0].Id != job.Id || rest.NextCursor != "" {
		t.Errorf("got jobs %+v, %+v; want 1 Items, Items[0].Id %v, 1 Items, Items[0].Id %v, NextCursor \"\"", first, rest, second.Id, job.Id)
	}
	if _, err := s.ReplayEvents(t.Context(), api.ReplayEventsRequestObject{Body: &api.EventReplayBatch{}}); problem.Of(err).Status != 422 {
		t.Errorf("neither ids nor a filter: got %v; want status 422", err)
	}
}

// awaitHeartbeat waits for a worker's next write of its job. The worker then knows of every earlier cancel and pause.
func awaitHeartbeat(t *testing.T, jobs *jobs.Runner, id string) {
	t.Helper()
	_, before, err := jobs.Load(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the worker's next heartbeat", func() bool {
		_, revision, err := jobs.Load(t.Context(), id)
		return err == nil && revision > before
	})
}

func TestJobsKeepTheirPaceAndEndWhenCancelled(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h firstFails
	env.Handle(h.on("orders"))
	s := jobsService(t, env)
	failed(t, env, "orders", 60)
	cancel := func(id string) (api.Job, error) {
		r, err := s.CancelJob(t.Context(), api.CancelJobRequestObject{Id: id})
		if err != nil {
			return api.Job{}, err
		}
		return api.Job(r.(api.CancelJob200JSONResponse)), nil
	}
	all := api.EventReplayBatch{Filter: &api.EventFilter{Consumer: "orders"}, PerSecond: 1}
	if j, err := cancel(replayEvents(t, s, all).Id); err != nil || j.State != api.JobStateCancelled || j.FinishedAt.IsZero() || j.Done != 0 {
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
	if j, err := cancel(job.Id); err != nil || j.State != api.JobStateCancelled {
		t.Errorf("got %+v, %v; want State %v", j, err, api.JobStateCancelled)
	}
	awaitHeartbeat(t, s.Jobs.runner, job.Id)
	close(halt)
	got := awaitJob(t, s, job.Id)
	if got.State != api.JobStateCancelled || got.Done != 39 || got.Replayed != got.Done {
		t.Errorf("got job %+v; want State %v, Done 39, Replayed %v", got, api.JobStateCancelled, got.Done)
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

// A paused job stands where it is, whoever had it, and goes on from there; events are taken oldest first, each once.
func TestPausedJobGoesOnWhereItStood(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h firstFails
	env.Handle(h.on("orders"))
	s := jobsService(t, env)
	chosen := failed(t, env, "orders", 30)
	asked := append(slices.Clone(chosen), chosen...)
	slices.Reverse(asked)
	halt, halted := make(chan struct{}), make(chan struct{})
	steps := 0
	s.Jobs.runner.Sleep = func(context.Context, time.Duration) {
		steps++
		if steps == 10 {
			close(halted)
			<-halt
		}
	}
	stop := env.Run("jobs", s.Jobs.Run)
	begun := replayEvents(t, s, api.EventReplayBatch{Ids: asked, PerSecond: 1})
	<-halted
	if doc, err := s.Jobs.runner.Pause(t.Context(), begun.Id, true); err != nil || s.bulk().JobOf(doc).State != jobs.StatePaused {
		t.Errorf("got %+v, %v; want a paused job", doc, err)
	}
	awaitHeartbeat(t, s.Jobs.runner, begun.Id)
	close(halt)
	meshtest.Await(t, "the job to be free", func() bool {
		doc, _, err := s.Jobs.runner.Load(t.Context(), begun.Id)
		return err == nil && doc.Holder == ""
	})
	stop()
	var chunk jobs.Chunk
	if _, _, err := s.Jobs.runner.Get(t.Context(), jobs.ChunkKey(jobs.Key(begun.Id), 0), &chunk); err != nil || chunk.Done < 9 || chunk.Done > 10 || chunk.Done+len(chunk.Targets) != 30 {
		t.Fatalf("%d are done and %d left, %v; want 9 or 10 done, and 30 in all", chunk.Done, len(chunk.Targets), err)
	}
	for i, left := range chunk.Targets {
		if left.ID != chosen[chunk.Done+i] {
			t.Fatalf("they are not taken oldest first: %+v", chunk.Targets)
		}
	}
	other := jobsService(t, env)
	other.Jobs.runner.Sleep = func(context.Context, time.Duration) {}
	env.Run("other jobs", other.Jobs.Run)
	if _, err := other.Jobs.runner.Pause(t.Context(), begun.Id, false); err != nil {
		t.Fatal(err)
	}
	if got := awaitJob(t, other, begun.Id); got.Total != 30 || got.Done != 30 || got.Replayed != 30 || got.RefusedCount != 0 {
		t.Errorf("got job %+v; want Total 30, Done 30, Replayed 30, RefusedCount 0", got)
	}
	if _, err := s.Jobs.runner.Pause(t.Context(), begun.Id, true); err == nil {
		t.Error("a job that has ended was paused")
	}
}

// Jobs of release 0.1 are worked off, and are not paused, since its servers would go on with them.
func TestJobsOfTheFirstReleaseAreWorkedOff(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h firstFails
	env.Handle(h.on("orders"))
	s := jobsService(t, env)
	ids := failed(t, env, "orders", 2)
	id, now := uuid.NewString(), time.Now().UTC()
	old := `{"id":"` + id + `","kind":"replay-events","state":"running","ready":true,"total":2,"chunks":1,"next":0,"done":0,"replayed":0,"refused":0,"createdAt":"` + now.Format(time.RFC3339) + `","updatedAt":"` + now.Format(time.RFC3339) + `"}`
	for key, text := range map[string]string{
		"job." + id + ".chunk.0": `{"targets":[{"id":"` + ids[0] + `"},{"id":"` + ids[1] + `"}]}`, "job." + id: old, "jobs": `[{"id":"` + id + `","at":"` + now.Format(time.RFC3339) + `"}]`,
	} {
		if _, err := s.Jobs.runner.Bucket.Put(t.Context(), key, []byte(text), 0, 0); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := s.Jobs.runner.Pause(t.Context(), id, true); err == nil || problem.Of(err).Status != 409 {
		t.Errorf("it is paused: got %v; want status 409", err)
	}
	env.Run("jobs", s.Jobs.Run)
	if got := awaitJob(t, s, id); got.Replayed != 2 || got.State != api.JobStateSucceeded {
		t.Errorf("got job %+v; want Replayed 2, State %v", got, api.JobStateSucceeded)
	}
	meshtest.Await(t, "the ended job to leave the list", func() bool {
		var list []jobs.QueueEntry
		_, _, err := s.Jobs.runner.Get(t.Context(), "jobs", &list)
		return err == nil && len(list) == 0
	})
	// Its servers must not find new ones: their list stays empty.
	replayEvents(t, s, api.EventReplayBatch{Ids: ids})
	var list []jobs.QueueEntry
	if _, _, err := s.Jobs.runner.Get(t.Context(), "jobs", &list); err != nil || len(list) > 0 {
		t.Errorf("got %+v, %v; want an empty list of legacy jobs", list, err)
	}
}

func TestDeadLettersAndCommandsAreReplayedInBatches(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h firstFails
	env.Handle(h.on("orders"))
	s := jobsService(t, env)
	failed(t, env, "orders", 30)
	stop := env.Run("jobs", s.Jobs.Run)
	b := api.DeadLetterReplayBatch{}
	b.Filter = &struct {
		Consumer     string `json:"consumer,omitempty,omitzero"`
		EventType    string `json:"eventType,omitempty,omitzero"`
		Subscription string `json:"subscription,omitempty,omitzero"`
	}{Subscription: "orders"}
	r, err := s.ReplayDeadLetters(t.Context(), api.ReplayDeadLettersRequestObject{Body: &b})
	if err != nil {
		t.Fatal(err)
	}
	if got := awaitJob(t, s, r.(api.ReplayDeadLetters202JSONResponse).Id); got.Total != 30 || got.Replayed != 30 || got.RefusedCount != 0 {
		t.Errorf("got job %+v; want Total 30, Replayed 30, RefusedCount 0", got)
	}
	env.AwaitCount(outbox.StatusDispatched, 30)
	if left, _, err := s.Mesh.DeadLetters(t.Context(), mesh.DeadFilter{}, 200, ""); err != nil || len(left) != 0 {
		t.Errorf("%d dead letters are left, %v; want none", len(left), err)
	}

	stop()
	var ids []string
	for i := range 5 {
		e, err := s.Commands.Enqueue(t.Context(), command.Command{Consumer: "pay", Type: "refund", IdempotencyKey: fmt.Sprint("refund-", i), AggregateType: "order", AggregateID: "1", Payload: []byte(`{}`)})
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := s.Commands.Fail(t.Context(), e.Command.ID, command.Action{}); err != nil {
			t.Fatal(err)
		}
		ids = append(ids, e.Command.ID)
	}
	rc, err := s.ReplayCommands(t.Context(), api.ReplayCommandsRequestObject{Body: &api.CommandReplayBatch{Ids: append(slices.Clone(ids), uuid.NewString())}})
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.Commands.Skip(t.Context(), ids[4], command.Action{}); err != nil {
		t.Fatal(err)
	}
	env.Run("jobs", s.Jobs.Run)
	got := awaitJob(t, s, rc.(api.ReplayCommands202JSONResponse).Id)
	if got.Replayed != 4 || got.RefusedCount != 2 {
		t.Errorf("got job %+v; want Replayed 4, RefusedCount 2", got)
	}
	// The same once more changes nothing: a job knows what it has done.
	before, _, _ := s.Commands.Get(t.Context(), ids[0])
	errs := s.Commands.ReplayMany(t.Context(), []command.Target{{ID: ids[0], Status: command.StatusFailed}}, command.Action{ID: got.Id})
	if after, _, _ := s.Commands.Get(t.Context(), ids[0]); errs[0] != nil || before.Status != command.StatusPending || after.Epoch != before.Epoch {
		t.Errorf("got command %+v, then %+v, %v; want a pending command whose epoch does not change, and no error", before, after, errs)
	}
}

// A target that fails for good is refused by itself, and does not keep the job from its end.
func TestJobRefusesATargetThatFailsForGood(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h firstFails
	env.Handle(h.on("orders"))
	s := jobsService(t, env)
	ids := failed(t, env, "orders", 3)
	batch := api.EventReplayBatch{Ids: ids}
	job := replayEvents(t, s, batch)
	if _, err := s.Mesh.JetStream().Publish(t.Context(), "$KV."+s.Mesh.Names.FailuresBucket()+".orders."+ids[1], []byte("no record")); err != nil {
		t.Fatal(err)
	}
	env.Run("jobs", s.Jobs.Run)
	got := awaitJob(t, s, job.Id)
	if got.State != api.JobStateSucceeded || got.Replayed != 2 || got.RefusedCount != 1 || got.Refused[0].Id != ids[1] || got.Refused[0].Code != problem.CodeInternal {
		t.Errorf("got job %+v; want State %v, Replayed 2, RefusedCount 1, Refused[0].Id %v, Refused[0].Code %v", got, api.JobStateSucceeded, ids[1], problem.CodeInternal)
	}
}

// What was stored of a set goes when its job cannot be made.
func TestSetOfAJobThatIsNotMadeIsForgotten(t *testing.T) {
	t.Parallel()
	s := jobsService(t, meshtest.New(t))
	broken := errors.New("broken")
	_, err := s.Jobs.runner.Create(t.Context(), jobs.Job{Kind: string(api.ReplayEvents)}, func(take func(jobs.Target) error) error {
		for range 2 * jobs.ChunkSize {
			if err := take(jobs.Target{ID: uuid.NewString()}); err != nil {
				return err
			}
		}
		return broken
	})
	if !errors.Is(err, broken) {
		t.Fatal(err)
	}
	left := 0
	if err := s.Jobs.runner.Bucket.All(t.Context(), "job.>", func(string, []byte, uint64) { left++ }); err != nil || left > 0 {
		t.Errorf("%d entries are left, %v; want none", left, err)
	}
	if jobs, err := s.Jobs.runner.List(t.Context()); err != nil || len(jobs) > 0 {
		t.Errorf("got %+v, %v; want no jobs", jobs, err)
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
		if _, _, err := s.ops().DecideCommand(t.Context(), e.Command.ID, ifMatch, command.Action{}, lost); err == nil || problem.Of(err).Status != want {
			t.Errorf("If-Match %q: got %v; want status %d", ifMatch, err, want)
		}
	}
}

// What a job replays is fixed when it is asked for: what fails later is not of it.
func TestSetOfAJobIsFixedWhenItIsAskedFor(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h firstFails
	env.Handle(h.on("orders"))
	s := jobsService(t, env) // nobody works on jobs yet
	chosen := failed(t, env, "orders", 5)
	job := replayEvents(t, s, api.EventReplayBatch{Filter: &api.EventFilter{Consumer: "orders", Status: "failed"}})
	later := failed(t, env, "orders", 3)
	if _, err := s.Operator.Replay(t.Context(), chosen[0], outbox.Action{}); err != nil { // of the set, and by somebody else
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
