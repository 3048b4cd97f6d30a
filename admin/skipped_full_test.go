//go:build full

package admin_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/admin/internal/jobs"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func (s *server) writeMany(consumer string, n int) (ids []string) {
	for _, w := range s.env.Write(slices.Repeat([]mesh.Event{meshtest.Event(consumer)}, n)...) {
		ids = append(ids, w.Row.ID)
	}
	return ids
}

func (s *server) runJob(path string, body any) client.Job {
	s.t.Helper()
	data, _ := json.Marshal(body)
	return s.awaitJob(s.token, as[client.Job](s, s.token, "POST", path, string(data), 202).Id, ended)
}

func (s *server) eventsOfJob(id string) (ids []string, warning string) {
	s.t.Helper()
	for cursor := ""; ; {
		page := as[client.JobEventPage](s, s.token, "GET", "/jobs/"+id+"/events?limit=200"+cursor, "", 200)
		for _, e := range page.Items {
			ids = append(ids, e.Id)
		}
		if page.NextCursor == "" {
			return ids, page.Warning
		}
		cursor = "&cursor=" + page.NextCursor
	}
}

func TestSkipJobListsAndReplaysExactlyItsEvents(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	ids := s.writeMany("orders", jobs.ChunkSize+203)
	earlier := s.runJob("/events/skip-batch", client.EventBatch{Ids: ids[:2]})
	wrong := s.runJob("/events/skip-batch", client.EventBatch{Ids: ids}) // it refuses the first two
	if got, warning := s.eventsOfJob(wrong.Id); !slices.Equal(got, ids[2:]) || warning != "" {
		t.Fatalf("the job lists %d events with the warning %q, want its %d in their order", len(got), warning, len(ids)-2)
	}
	blind := as[client.JobEventPage](s, s.newToken("blind", "outbox:job:view"), "GET", "/jobs/"+wrong.Id+"/events?limit=1", "", 200)
	if blind.Items[0] != (client.JobEvent{Id: ids[2]}) {
		t.Errorf("a token that may not view events gets %+v", blind.Items[0])
	}

	// Somebody replays one event, and then skips it on purpose.
	as[client.EventDetail](s, s.token, "POST", "/events/"+ids[5]+"/replay", `{}`, 200)
	as[client.EventDetail](s, s.token, "POST", "/events/"+ids[5]+"/skip", `{}`, 200)
	group := as[client.FailureGroupList](s, s.token, "GET", "/failure-groups", "", 200).Groups[0]
	skips := as[client.SkipList](s, s.token, "GET", "/failure-groups/skips?fingerprint="+group.Fingerprint, "", 200)
	if len(skips.Items) != 2 || skips.Items[0].Events != len(ids)-3 || skips.Items[1].Job.Id != earlier.Id || skips.Items[1].Events != 2 || skips.Others != 1 {
		t.Errorf("got the skips %+v, want both jobs and one other event", skips)
	}

	replay := s.runJob("/events/replay-batch", client.EventReplayBatch{Job: wrong.Id})
	if replay.Replayed != len(ids)-3 || len(replay.Refused) != 1 || replay.Refused[0].Id != ids[5] {
		t.Errorf("got %+v, want all but the event that was skipped again", replay)
	}
	if n := s.env.Count(outbox.StatusSkipped); n != 3 {
		t.Errorf("%d events are skipped, want 3", n)
	}
	for _, body := range []string{`{"job":"x"}`, `{"job":"` + replay.Id + `"}`, `{"job":"` + wrong.Id + `","ids":["x"]}`} {
		if r := s.ask("POST", base+"/events/replay-batch", body); r.status != 422 || !r.names("job") {
			t.Errorf("%s: got %s, want an error for the field job", body, r)
		}
	}
}

func TestCancelledSkipListsOnlyWhatItReached(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	ids := s.writeMany("orders", 500)
	id := as[client.Job](s, s.token, "POST", "/events/skip-batch", `{"filter":{"state":"waiting"},"perSecond":4}`, 202).Id
	s.awaitJob(s.token, id, func(client.Job) bool { return s.env.Count(outbox.StatusSkipped) > 0 })
	if r := s.ask("POST", base+"/events/replay-batch", `{"job":"`+id+`"}`); r.status != 409 {
		t.Errorf("the replay of a running skip: got %s, want a conflict", r)
	}
	as[client.Job](s, s.token, "POST", "/jobs/"+id+"/pause", `{}`, 200)
	var before []string
	meshtest.Await(t, "the paused job's list", func() bool { before, _ = s.eventsOfJob(id); return len(before) > 0 })
	as[client.Job](s, s.token, "POST", "/jobs/"+id+"/resume", `{}`, 200)
	meshtest.Await(t, "another skip", func() bool { return s.env.Count(outbox.StatusSkipped) > len(before) })
	as[client.Job](s, s.token, "POST", "/jobs/"+id+"/cancel", `{}`, 200)
	s.awaitJob(s.token, id, ended)
	if got, _ := s.eventsOfJob(id); !slices.Equal(got, ids[:s.env.Count(outbox.StatusSkipped)]) {
		t.Errorf("the job lists %d events, but has skipped %d", len(got), s.env.Count(outbox.StatusSkipped))
	}
}

func TestSkipThatWasStoredWithoutAListSaysSo(t *testing.T) {
	t.Parallel()
	s := serve(t, meshtest.New(t))
	job := s.runJob("/events/skip-batch", client.EventBatch{Ids: s.writeMany("orders", 2)})
	m := s.env.NewMesh()
	bucket, key := engine.Documents{Mesh: m, Bucket: m.Names.AdminBucket()}, jobs.ChunkKey(jobs.Key(job.Id), 0)
	_, revision, _, err := bucket.Get(t.Context(), key)
	if err == nil {
		_, err = bucket.Put(t.Context(), key, []byte(`{"ended":true,"done":2}`), revision, time.Hour) // as 0.7 leaves it
	}
	if err != nil {
		t.Fatal(err)
	}
	if ids, warning := s.eventsOfJob(job.Id); len(ids) > 0 || !strings.Contains(warning, "only 0 of the 2 events") {
		t.Errorf("got %v with the warning %q", ids, warning)
	}
	if r := s.ask("POST", base+"/events/replay-batch", fmt.Sprintf(`{"job":%q}`, job.Id)); r.status != 409 {
		t.Errorf("got %s, want a conflict", r)
	}
}
