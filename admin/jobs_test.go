package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/bulk"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/jobs"
	"jetmesh/admin/internal/server"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/command"
)

// A jobsServer is an admin server that does not run. Tests call its handlers.
type jobsServer struct {
	*Service
	server.Handlers
}

// jobsService has jobs that are taken over soon. They are at work only where a test runs them.
func jobsService(tb testing.TB, env *meshtest.Env) *jobsServer {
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
	return &jobsServer{a.Service, a.server.Cfg.Handlers}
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
			events[i] = meshtest.Separate(consumer)
		}
		for _, w := range env.Write(events...) {
			ids = append(ids, w.Row.ID)
		}
	}
	env.AwaitCount(outbox.StatusFailed, before+n)
	return ids
}

type (
	eventBatch = bulk.Batch[client.EventFilter]
	byID       = handler.In[handler.None, handler.None]
)

// startedJob returns the job of a bulk request's response.
func startedJob(tb testing.TB, r handler.Out) client.Job {
	tb.Helper()
	if r.Status != 202 {
		tb.Fatalf("got %+v; want status 202", r)
	}
	return r.Body.(client.Job)
}

func replayEvents(tb testing.TB, s *jobsServer, b eventBatch) client.Job {
	tb.Helper()
	r, err := s.Bulk.ReplayEvents(tb.Context(), bulk.EventBatch{Body: &b})
	if err != nil {
		tb.Fatal(err)
	}
	return startedJob(tb, r)
}

func awaitJob(tb testing.TB, s *jobsServer, id string) (j client.Job) {
	tb.Helper()
	meshtest.Await(tb, "the job to end", func() bool {
		r, err := s.Bulk.GetJob(tb.Context(), byID{Id: id})
		if errors.Is(err, context.DeadlineExceeded) { // of a server that is busy
			return false
		}
		if err != nil {
			tb.Fatal(err)
		}
		j = r.Body.(client.Job)
		return !j.FinishedAt.IsZero()
	})
	return j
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

// A paused job stands where it is, whoever had it, and goes on from there; events are taken oldest first, each once.
func TestPausedJobGoesOnWhereItStood(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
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
	begun := replayEvents(t, s, eventBatch{Ids: asked, PerSecond: 1})
	<-halted
	if doc, err := s.Jobs.runner.Pause(t.Context(), begun.Id, true); err != nil || s.Bulk.JobOf(doc).State != jobs.StatePaused {
		t.Errorf("got %+v, %v; want a paused job", doc, err)
	}
	close(halt)
	meshtest.Await(t, "the job to be free", func() bool {
		doc, _, err := s.Jobs.runner.Load(t.Context(), begun.Id)
		return err == nil && doc.Holder == ""
	})
	stop()
	var chunk jobs.Chunk
	if _, _, err := s.Jobs.runner.Get(t.Context(), jobs.ChunkKey(jobs.Key(begun.Id), 0), &chunk); err != nil || chunk.Done != 9 || chunk.Done+len(chunk.Targets) != 30 {
		t.Fatalf("%d are done and %d left, %v; want 9 done, and 30 in all", chunk.Done, len(chunk.Targets), err)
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

// Release 0.1 stored such a job.
func TestJobsOfTheFirstReleaseAreWorkedOff(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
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
	for _, paused := range []bool{true, false} {
		if doc, err := s.Jobs.runner.Pause(t.Context(), id, paused); err != nil || doc.Paused != paused {
			t.Errorf("got %+v, %v; want Paused %t", doc, err, paused)
		}
	}
	env.Run("jobs", s.Jobs.Run)
	if got := awaitJob(t, s, id); got.Replayed != 2 || got.State != client.JobStateSucceeded {
		t.Errorf("got job %+v; want Replayed 2, State %v", got, client.JobStateSucceeded)
	}
	env.AwaitCount(outbox.StatusDispatched, 2)
	for _, event := range ids {
		if n := h.times(event); n != 2 {
			t.Errorf("event %s was handled %d times; want a failure and one replay", event, n)
		}
	}
	meshtest.Await(t, "the ended job to leave the list", func() bool {
		var list []jobs.QueueEntry
		_, _, err := s.Jobs.runner.Get(t.Context(), "jobs", &list)
		return err == nil && len(list) == 0
	})
	// That list names no outboxes, so it gets no new jobs.
	replayEvents(t, s, eventBatch{Ids: ids})
	var list []jobs.QueueEntry
	if _, _, err := s.Jobs.runner.Get(t.Context(), "jobs", &list); err != nil || len(list) > 0 {
		t.Errorf("got %+v, %v; want an empty list of legacy jobs", list, err)
	}
}

func TestDeadLettersAndCommandsAreReplayedInBatches(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	var h firstFails
	env.Handle(h.on("orders"))
	s := jobsService(t, env)
	failed(t, env, "orders", 30)
	stop := env.Run("jobs", s.Jobs.Run)
	b := bulk.Batch[client.DeadLetterFilter]{Filter: &client.DeadLetterFilter{Subscription: "orders"}}
	r, err := s.Bulk.ReplayDeadLetters(t.Context(), handler.In[handler.None, bulk.Batch[client.DeadLetterFilter]]{Body: &b})
	if err != nil {
		t.Fatal(err)
	}
	if got := awaitJob(t, s, startedJob(t, r).Id); got.Total != 30 || got.Replayed != 30 || got.RefusedCount != 0 {
		t.Errorf("got job %+v; want Total 30, Replayed 30, RefusedCount 0", got)
	}
	env.AwaitCount(outbox.StatusDispatched, 30)
	if left, _, err := engine.Of(s.Mesh).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{}, 200, ""); err != nil || len(left) != 0 {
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
	rc, err := s.Bulk.ReplayCommands(t.Context(), bulk.CommandBatch{Body: &bulk.Batch[client.CommandFilter]{Ids: append(slices.Clone(ids), uuid.NewString())}})
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.Commands.Skip(t.Context(), ids[4], command.Action{}); err != nil {
		t.Fatal(err)
	}
	env.Run("jobs", s.Jobs.Run)
	got := awaitJob(t, s, startedJob(t, rc).Id)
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

// What was stored of a set goes when its job cannot be made.
func TestSetOfAJobThatIsNotMadeIsForgotten(t *testing.T) {
	t.Parallel()
	s := jobsService(t, meshtest.New(t))
	broken := errors.New("broken")
	_, err := s.Jobs.runner.Create(t.Context(), jobs.Job{Kind: string(client.ReplayEvents)}, func(take func(jobs.Target) error) error {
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
