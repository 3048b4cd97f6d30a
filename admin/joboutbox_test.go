//go:build full

package admin

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/bulk"
	"jetmesh/admin/internal/handler"
	"jetmesh/admin/internal/jobs"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/upkeep"
	"jetmesh/outbox"
)

// relayed runs a relay until it has handled an event, so that the mesh knows the outbox.
func (o *jobsOutbox) relayed(consumer string) *jobsOutbox {
	_, o.stopRelay = o.Relay(outbox.RelayConfig{})
	o.Handle(new(firstFails).on(consumer))
	failed(o.t, o.Env, consumer, 1)
	return o
}

// work runs the jobs that the server claims now, to their end.
func (o *jobsOutbox) work() {
	o.t.Helper()
	var workers sync.WaitGroup
	defer workers.Wait()
	if err := o.Jobs.ClaimJobs(o.t.Context(), &workers); err != nil {
		o.t.Fatal(err)
	}
}

func (o *jobsOutbox) pending() string { return o.Write(meshtest.Event("nobody"))[0].Row.ID }

func (o *jobsOutbox) skip(ids ...string) string {
	o.t.Helper()
	done, err := o.SkipEvents(o.t.Context(), bulk.EventBatch{Body: &bulk.Batch[client.EventFilter]{Ids: ids}})
	if err != nil {
		o.t.Fatal(err)
	}
	return done.Body.(client.Job).Id
}

func (o *jobsOutbox) job(id string) client.Job {
	o.t.Helper()
	done, err := o.GetJob(o.t.Context(), handler.In[handler.None, handler.None]{Id: id})
	if err != nil {
		o.t.Fatal(err)
	}
	return done.Body.(client.Job)
}

// expect compares a job's result; "" means that it has not ended.
func (o *jobsOutbox) expect(id string, want client.JobResult) {
	o.t.Helper()
	if j := o.job(id); j.Result != want || j.FinishedAt.IsZero() != (want == "") {
		o.t.Fatalf("want the result %q of %+v", want, j)
	}
}

//test:slow
func TestJobRunsOnlyAtItsOutbox(t *testing.T) {
	t.Parallel()
	shop := newJobsOutbox(t, meshtest.New(t))
	billing := shop.besideIt()
	waiting := []string{shop.skip(shop.pending()), shop.skip(shop.pending(), uuid.NewString())}
	behind := billing.skip(uuid.NewString())
	for _, key := range []string{"jobs", "batches"} {
		var list []jobs.QueueEntry
		if _, _, err := shop.Jobs.Get(t.Context(), key, &list); err != nil || len(list) > 0 {
			t.Errorf("got %+v under %s, %v; want an empty list", list, key, err)
		}
	}
	billing.work()
	billing.expect(waiting[0], "")
	billing.expect(behind, client.JobResultRefused)
	if j := billing.job(behind); j.State != client.JobStateSucceeded || j.Outbox == billing.job(waiting[0]).Outbox {
		t.Errorf("got job %+v; want a succeeded job of the other outbox", j)
	}
	shop.relayed("orders") // gives the outbox its source id
	shop.work()
	shop.expect(waiting[0], client.JobResultComplete)
	shop.expect(waiting[1], client.JobResultPartial)

	// Commands belong to the mesh.
	done, err := shop.SkipCommands(t.Context(), bulk.CommandBatch{Body: &bulk.Batch[client.CommandFilter]{Ids: []string{uuid.NewString()}}})
	if err != nil {
		t.Fatal(err)
	}
	billing.work()
	billing.expect(done.Body.(client.Job).Id, client.JobResultRefused)
}

func TestJobFollowsAnAdoptionAndNoClone(t *testing.T) {
	t.Parallel()
	original := newJobsOutbox(t, meshtest.New(t)).relayed("orders")
	id := original.skip(original.pending())
	original.stopRelay()
	copied := newJobsOutbox(t, original.Copy())
	copied.work()
	copied.expect(id, "")
	meshtest.Await(t, "the adoption", func() bool {
		a, err := copied.Operator.Adoption(t.Context())
		return err == nil && copied.Operator.Adopt(t.Context(), a) == nil
	})
	copied.work()
	copied.expect(id, client.JobResultComplete)
}

func TestJobsEndAsRefusedInAReplacedOriginal(t *testing.T) {
	t.Parallel()
	original := newJobsOutbox(t, meshtest.New(t)).relayed("orders")
	original.stopRelay()
	copied := newJobsOutbox(t, original.Copy())
	meshtest.Await(t, "the adoption", func() bool {
		a, err := copied.Operator.Adoption(t.Context())
		return err == nil && copied.Operator.Adopt(t.Context(), a) == nil
	})
	skip := original.skip(original.pending())
	erasure, err := original.EraseAggregate(t.Context(), handler.In[handler.None, client.EraseAction]{Body: &client.EraseAction{AggregateType: "member", AggregateId: "1"}})
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{skip, erasure.Body.(client.ErasureJobs).Items[0].Id} {
		original.work()
		original.expect(id, client.JobResultRefused)
	}
}

func TestJobOfTheSecondReleaseRunsWhereItsEventsAre(t *testing.T) {
	t.Parallel()
	shop := newJobsOutbox(t, meshtest.New(t)).relayed("orders")
	billing := shop.besideIt().relayed("invoices")
	store := func(event string) string {
		id, now := uuid.NewString(), time.Now().UTC()
		doc := fmt.Sprintf(`{"id":%q,"kind":"skip-events","state":"running","ready":true,"canPause":true,"total":1,"chunks":1,"createdAt":%[2]q,"updatedAt":%[2]q}`, id, now.Format(time.RFC3339))
		for key, text := range map[string]string{"job." + id + ".chunk.0": `{"targets":[{"id":"` + event + `"}]}`, "job." + id: doc} {
			if _, err := shop.Jobs.Bucket.Put(t.Context(), key, []byte(text), 0, 0); err != nil {
				t.Fatal(err)
			}
		}
		err := shop.Jobs.ChangeQueue(t.Context(), "batches", func(list []jobs.QueueEntry) ([]jobs.QueueEntry, error) {
			return append(list, jobs.QueueEntry{ID: id, At: now}), nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	ofShop, ofNobody := store(shop.pending()), store(uuid.NewString())
	billing.work()
	billing.expect(ofShop, "")
	billing.expect(ofNobody, "")
	shop.work()
	shop.expect(ofShop, client.JobResultComplete)
	shop.expect(ofNobody, client.JobResultRefused)
}

func TestJobWithoutAnAdminServerIsFoundAndCanBeCancelled(t *testing.T) {
	t.Parallel()
	gone, ctx := newJobsOutbox(t, meshtest.New(t)), t.Context()
	other, id := gone.besideIt(), gone.skip(gone.pending())
	stalled := func() []upkeep.StalledJob {
		list, err := upkeep.StalledJobs(ctx, other.Deps.Mesh, 10*time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		return list
	}
	if list := stalled(); len(list) > 0 {
		t.Errorf("a new job is stalled: got %+v; want no stalled jobs", list)
	}
	doc, revision, err := gone.Jobs.Load(ctx, id)
	doc.Holder = "killed"
	doc.UpdatedAt = doc.UpdatedAt.Add(-time.Hour)
	if err == nil {
		_, err = gone.Jobs.Put(ctx, jobs.Key(id), doc, revision, 0)
	}
	if list := stalled(); err != nil || len(list) != 1 || list[0].ID != id || list[0].OutboxName != doc.OutboxName || list[0].Held {
		t.Errorf("stalled are %+v, %v; want only job %s, with its outbox's name and not held", list, err, id)
	}
	if doc, err := other.Jobs.Cancel(ctx, id); err != nil || !doc.Finished() || len(stalled()) > 0 {
		t.Errorf("cancelled: got %+v, %v; want a finished job and no stalled jobs", doc, err)
	}
}

// A cancel waits for the job's holder, which may just have died.
func TestCancelledJobOfADeadServerIsFoundAndEnds(t *testing.T) {
	t.Parallel()
	gone, ctx := newJobsOutbox(t, meshtest.New(t)), t.Context()
	id := gone.skip(gone.pending())
	doc, revision, err := gone.Jobs.Load(ctx, id)
	doc.Holder = "killed"
	doc.Canceled = true
	doc.UpdatedAt = doc.UpdatedAt.Add(-35 * time.Second)
	if err == nil {
		_, err = gone.Jobs.Put(ctx, jobs.Key(id), doc, revision, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	if list, err := upkeep.StalledJobs(ctx, gone.Deps.Mesh, 30*time.Second); err != nil || len(list) != 1 {
		t.Errorf("stalled are %+v, %v; want one job", list, err)
	}
	if doc, err := gone.Jobs.Cancel(ctx, id); err != nil || !doc.Finished() {
		t.Errorf("cancelled as doctor advises: got %+v, %v; want a finished job", doc, err)
	}
}
