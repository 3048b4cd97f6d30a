//go:build full

package admin_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// exhaustOneEach gives each server's outbox one dead letter, and returns them all.
func exhaustOneEach(t *testing.T, servers ...*server) (letters []client.DeadLetter) {
	t.Helper()
	servers[0].env.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.Permanent(errors.New("no mailbox"))
	}))
	for _, s := range servers {
		s.env.Write(meshtest.Event("mail"))
		s.env.AwaitCount(outbox.StatusFailed, 1)
	}
	for _, s := range servers {
		meshtest.Await(t, "the dead letters", func() bool {
			letters = decoded[client.DeadLetterPage](s, "GET", "/dead-letters", "").Items
			return len(letters) == len(servers)
		})
	}
	return letters
}

func TestParameterOutboxFiltersDeadLetters(t *testing.T) {
	t.Parallel()
	servers, _ := servedOutboxes(t, "shop", "billing")
	shop := servers[0]
	for _, letter := range exhaustOneEach(t, servers...) {
		name := "billing"
		if _, _, err := operator.DefaultSchema.Get(t.Context(), shop.env.Pool, letter.EventId); err == nil {
			name = "shop"
		}
		for _, query := range []string{"?outbox=" + name, "?outbox=shop&source=" + name} {
			if got := decoded[client.DeadLetterPage](shop, "GET", "/dead-letters"+query, "").Items; len(got) != 1 || got[0].Seq != letter.Seq {
				t.Errorf("%s lists %d dead letters, want only that of %s", query, len(got), name)
			}
		}
		file := string(shop.raw("GET", base+"/dead-letters/export?format=jsonl&outbox="+name, "", []string{"Authorization: Bearer " + shop.token}).body)
		if strings.Count(file, `"eventId"`) != 1 || !strings.Contains(file, letter.EventId) {
			t.Errorf("the export of %s is %s, want only its own dead letter", name, file)
		}
		for _, verb := range []string{"replay", "discard"} {
			path := "/dead-letters/" + verb + "-batch?outbox=" + name
			if p := decoded[client.BatchPreview](shop, "POST", path, `{"filter":{"subscription":"mail"},"dryRun":true}`); p.Total != 1 {
				t.Errorf("%s selects %d dead letters, want 1", path, p.Total)
			}
		}
	}
}

func TestBulkReplayOfDeadLettersKeepsASkip(t *testing.T) {
	t.Parallel()
	servers, _ := servedOutboxes(t, "shop")
	shop := servers[0]
	letter := exhaustOneEach(t, shop)[0]
	const path = "/dead-letters/replay-batch"
	dryRun := fmt.Sprintf(`{"seqs":[%d],"dryRun":true}`, letter.Seq)
	before := decoded[client.BatchPreview](shop, "POST", path, dryRun)
	decoded[client.Event](shop, "POST", "/events/"+letter.EventId+"/skip", `{"reason":"paid in cash"}`)

	if p := decoded[client.BatchPreview](shop, "POST", path, dryRun); p.RefusedCount != 1 {
		t.Errorf("got the preview %+v, want one refusal", p)
	}
	job := decoded[client.Job](shop, "POST", path, fmt.Sprintf(`{"preview":%q}`, before.Preview))
	meshtest.Await(t, "the job to end", func() bool {
		job = decoded[client.Job](shop, "GET", "/jobs/"+job.Id, "")
		return !job.FinishedAt.IsZero()
	})
	if job.RefusedCount != 1 {
		t.Errorf("got the job %+v, want one refusal", job)
	}
}
