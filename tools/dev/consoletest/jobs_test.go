//go:build full

package consoletest

import (
	"testing"

	"github.com/google/uuid"

	"jetmesh/admin/client"
	"jetmesh/internal/testkit/meshtest"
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
