//go:build full

package admin_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func exhaustThreeMails(env *meshtest.Env) (ids []string) {
	for range 3 {
		ids = append(ids, env.Write(meshtest.Event("mail"))[0].Row.ID)
	}
	for _, id := range ids {
		env.AwaitStatus(id, outbox.StatusFailed)
	}
	return ids
}

func allLetters(s *server, query string) (all []client.DeadLetter) {
	for cursor := ""; ; {
		page := decoded[client.DeadLetterPage](s, "GET", "/dead-letters?"+query+cursor, "")
		all = append(all, page.Items...)
		if page.NextCursor == "" {
			return all
		}
		cursor = "&cursor=" + page.NextCursor
	}
}

func TestReplayThatFailsAgainIsTheSameFailure(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	s := serve(t, env)
	refuse := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("no mailbox")) })
	env.Handle(refuse, mesh.Tap("audit", refuse))
	env.Relay(outbox.RelayConfig{})
	ids := exhaustThreeMails(env)
	awaitGroups := func(lastSeenAfter time.Time) (groups []client.FailureGroup) {
		meshtest.Await(t, "the groups of the owner and the tap", func() bool {
			groups = decoded[client.FailureGroupList](s, "GET", "/failure-groups", "").Groups
			return len(groups) == 2 && !slices.ContainsFunc(groups, func(g client.FailureGroup) bool { return g.Exhausted != 3 || !g.LastSeenAt.After(lastSeenAfter) })
		})
		return groups
	}
	env.AwaitCount(outbox.StatusFailed, 3+3)
	awaitGroups(time.Time{})
	meshtest.Await(t, "the first dead letters", func() bool { return len(allLetters(s, "")) == 6 })

	replayedAt := time.Now()
	for _, id := range ids {
		decoded[client.Event](s, "POST", "/events/"+id+"/replay", `{}`)
	}
	for _, letter := range allLetters(s, "subscription=audit") { // this removes the letter
		decoded[client.Replayed](s, "POST", fmt.Sprintf("/dead-letters/%d/replay", letter.Seq), `{}`)
	}
	meshtest.Await(t, "both letters of each event at its owner", func() bool {
		return len(allLetters(s, "")) == 9 && !slices.ContainsFunc(ids, func(id string) bool {
			letters, _ := s.admin.Service.Failures.DeadLettersOf(t.Context(), id)
			return len(letters) != 2
		})
	})
	for _, g := range awaitGroups(replayedAt) {
		if !g.FirstSeenAt.Before(replayedAt) {
			t.Errorf("the group of %s fails since %s, want a time before the replay at %s", g.Handler, g.FirstSeenAt, replayedAt)
		}
	}

	for query, want := range map[string]int{"limit=50": 6, "limit=1": 6, "limit=2&errorText=mailbox": 6, "limit=1&subscription=mail": 3} {
		got := allLetters(s, "latest=true&"+query)
		if len(got) != want || slices.ContainsFunc(got, func(d client.DeadLetter) bool { return d.RetryCount != 2 }) {
			t.Errorf("%s lists %+v, want the %d letters of the second failures", query, got, want)
		}
	}
	for filter, want := range map[string]int{`"consumer":"mail"`: 6, `"consumer":"audit-on-mail"`: 3, `"latest":true`: 6, `"latest":true,"subscription":"mail","errorText":"mailbox"`: 3} {
		if p := decoded[client.BatchPreview](s, "POST", "/dead-letters/replay-batch", `{"dryRun":true,"filter":{`+filter+`}}`); p.Total != want {
			t.Errorf("the preview of %s has %d dead letters, want %d", filter, p.Total, want)
		}
	}
	if r := s.ask("POST", base+"/dead-letters/discard-batch", `{"reason":"a test","filter":{"latest":false}}`); !r.names("filter") {
		t.Errorf("got %s, want a filter that narrows nothing refused", r)
	}
	file := s.raw("GET", base+"/dead-letters/export?format=jsonl&latest=true", "", []string{"Authorization: Bearer " + s.token})
	if n := strings.Count(string(file.body), `"eventId"`); n != 6 {
		t.Errorf("the export has %d dead letters, want 6", n)
	}
	newest := allLetters(s, "subscription=mail")[0]
	decoded[client.DeadLetter](s, "POST", fmt.Sprintf("/dead-letters/%d/discard", newest.Seq), `{"reason":"a test"}`)
	if got := allLetters(s, "latest=true&limit=1&subscription=mail"); len(got) != 3 {
		t.Errorf("after a discard the list has %d dead letters, want the earlier one in its place", len(got))
	}
	job := decoded[client.Job](s, "POST", "/dead-letters/discard-batch", `{"reason":"a test","filter":{"consumer":"mail","subscription":"mail","latest":true}}`)
	s.awaitJob(s.token, job.Id, ended)
	if want := "subscriber mail, subscription mail, latest of each event"; job.Selection != want {
		t.Errorf("the job's selection is %q, want %q", job.Selection, want)
	}
	if got := allLetters(s, "subscription=mail"); len(got) != 2 || got[0].RetryCount != 1 || got[1].RetryCount != 1 {
		t.Errorf("a discard of the latest letters left %+v, want the two of the first failures", got)
	}
}

func TestReplayCountsWhatWasHandledMeanwhile(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	s := serve(t, env)
	env.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.Generation == 0 {
			return mesh.Permanent(errors.New("down"))
		}
		return nil
	}))
	env.Relay(outbox.RelayConfig{})
	ids := exhaustThreeMails(env)
	meshtest.Await(t, "the dead letters", func() bool { return len(allLetters(s, "")) == 3 })
	const events, letters = "/events/replay-batch", "/dead-letters/replay-batch"
	previews := map[string]string{}
	for path, filter := range map[string]string{events: `{"consumer":["mail"]}`, letters: `{"consumer":"mail"}`} {
		previews[path] = decoded[client.BatchPreview](s, "POST", path, `{"dryRun":true,"filter":`+filter+`}`).Preview
	}
	run := func(path string, replayed, handled int) {
		t.Helper()
		job := decoded[client.Job](s, "POST", path, fmt.Sprintf(`{"preview":%q,"perSecond":7}`, previews[path]))
		meshtest.Await(t, "the job to end", func() bool {
			job = decoded[client.Job](s, "GET", "/jobs/"+job.Id, "")
			return !job.FinishedAt.IsZero()
		})
		if job.Replayed != replayed || job.AlreadyHandled != handled || job.RefusedCount != 3-replayed {
			t.Errorf("%s: got %+v, want %d replayed, and %d already handled among the refused", path, job, replayed, handled)
		}
		for _, r := range job.Refused {
			if says := strings.Contains(r.Detail, "needs no replay"); says != (r.Status == outbox.StatusDispatched) {
				t.Errorf("%s: got the refusal %+v, want only a handled event to need no replay", path, r)
			}
		}
	}
	decoded[client.Event](s, "POST", "/events/"+ids[0]+"/replay", `{}`)
	env.AwaitStatus(ids[0], outbox.StatusDispatched)
	decoded[client.Event](s, "POST", "/events/"+ids[1]+"/skip", `{"reason":"a test"}`)
	run(events, 1, 1)

	env.AwaitStatus(ids[2], outbox.StatusDispatched)
	for _, letter := range allLetters(s, "") {
		if letter.EventId == ids[0] { // as the next sweep would
			if err := engine.Of(s.admin.Service.Mesh).DeadLetters.DiscardDeadLetter(t.Context(), uint64(letter.Seq)); err != nil && !errors.Is(err, meshtype.ErrNoDeadLetter) {
				t.Fatal(err)
			}
		}
	}
	run(letters, 0, 2)
}
