//go:build full

package admin_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A search jumps from one candidate to the next.
func TestSearchOfDeadLettersPagesThroughSparseMatches(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		return mesh.Permanent(fmt.Errorf("order Żółć %s rejected", d.AggregateID))
	}))
	events := make([]mesh.Event, 60)
	for i := range events {
		events[i] = meshtest.Event("orders")
		events[i].AggregateID = strconv.Itoa(i)
	}
	written := env.Write(events...)
	meshtest.Await(t, "the dead letters to be indexed", func() bool {
		return !slices.ContainsFunc(written, func(w outbox.Written) bool {
			letters, _ := s.admin.Service.Failures.DeadLettersOf(t.Context(), w.Row.ID)
			return len(letters) == 0
		})
	})
	for text, want := range map[string]int{"0+REJECTED": 6, "%C5%BC%C3%93%C5%81%C4%87+59": 1, "nothing": 0} {
		found := 0
		for cursor := ""; ; {
			page := as[client.DeadLetterPage](s, s.token, "GET", "/dead-letters?limit=2&errorText="+text+cursor, "", 200)
			found += len(page.Items)
			cursor = "&cursor=" + page.NextCursor
			if page.NextCursor == "" {
				break
			}
		}
		if found != want {
			t.Errorf("%s finds %d, want %d", text, found, want)
		}
	}
}
