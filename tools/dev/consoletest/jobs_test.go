//go:build full

package consoletest

import (
	"slices"
	"testing"

	"github.com/google/uuid"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestJobThatRefusedEverythingIsNoSuccess(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	c, err := client.New(client.Config{URL: s.base})
	if err != nil {
		t.Fatal(err)
	}
	pending := env.Write(meshtest.Event("mail"))[0].Row.ID
	for _, first := range []string{pending, uuid.NewString()} {
		if _, err := c.SkipEvents(t.Context(), client.EventBatch{Ids: []string{first, uuid.NewString()}}); err != nil {
			t.Fatal(err)
		}
	}
	b := newTab(t, s.base, desk)
	b.open("/jobs")
	b.sees("Skipped 1 of 2 events")
	b.sees("Nothing skipped: 2 events refused")
}

func TestPausedJobSkipsNothingMore(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	c, err := client.New(client.Config{URL: s.base})
	if err != nil {
		t.Fatal(err)
	}
	var ids []string
	for _, w := range env.Write(slices.Repeat([]mesh.Event{meshtest.Event("mail")}, 3)...) {
		ids = append(ids, w.Row.ID)
	}
	b := newTab(t, s.base, desk)
	b.open("/jobs")

	// The lock holds the job in its first step.
	tx, err := env.Pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(t.Context())
	if _, err := tx.Exec(t.Context(), `select from mesh.outbox where id = $1 for update`, ids[0]); err != nil {
		t.Fatal(err)
	}
	if _, err := c.SkipEvents(t.Context(), client.EventBatch{Ids: ids, PerSecond: 7}); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the job's first step", func() (waits bool) {
		err := env.Pool.QueryRow(t.Context(), `select exists (select from pg_stat_activity where datname = current_database() and wait_event = 'transactionid')`).Scan(&waits)
		return err == nil && waits
	})
	b.sees("Skipping 3 events") // until then, only the button that pauses the page matches
	b.press("Pause")
	b.sees("0 of 3, pausing")
	if err := tx.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.sees("1 of 3, paused")
	b.sees("1 job is paused.")
	if n := env.Count(outbox.StatusSkipped); n != 1 {
		t.Errorf("%d events are skipped, want only that of the step under way", n)
	}
	b.press("Resume")
	b.sees("Skipped 3 events")
}
