//go:build full

package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
)

// However few rows a page may look at, the pages together show every match once, newest first.
//
//test:slow
func TestShortPagesTogetherShowEverything(t *testing.T) {
	for _, dropped := range []string{"", "drop index mesh.outbox_kind", "drop index mesh.outbox_tracked_type"} { // it is built late
		showsEverything(t, dropped)
	}
}

// Of a type that is rare in a large backlog, the first page has all, however many were handled.
func TestPagesOfARareTypeAreFull(t *testing.T) {
	defer operator.SetScan(25, 50)()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	exec(t, env, `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, status, tracked_status)
		select gen_random_uuid(), 'c' || i % 2, case when i % 300 = 0 or i < 1000 then 'rare' else 'often' end, 'a', 'A', '', 'application/json', '',
			case when i < 1000 then 'dispatched' when i % 600 = 0 then 'dispatching' else 'pending' end, case when i >= 1000 then case when i % 600 = 0 then 'dispatching' else 'pending' end end
		from generate_series(1, 5000) i`)
	exec(t, env, `update mesh.meta set relay_low = 5001`)
	for want, q := range map[int]operator.Query{
		13: {Statuses: []string{"pending", "dispatching"}, Types: []string{"rare"}},
		7:  {Statuses: []string{"dispatching"}, Types: []string{"rare", "none"}},
		6:  {Statuses: []string{"pending"}, Types: []string{"rare"}, Consumers: []string{"c0", "c1"}},
		0:  {Statuses: []string{"pending"}, Consumers: []string{"none"}},
	} {
		if page, err := operator.DefaultSchema.Find(t.Context(), env.Pool, q, 200, ""); err != nil || len(page.Items) != want || page.NextCursor != "" {
			t.Errorf("%+v: %d events, want %d, more %v: %v", q, len(page.Items), want, page.NextCursor != "", err)
		}
	}
}

func showsEverything(t *testing.T, change string) {
	defer operator.SetScan(2, 5)()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	var all []mesh.Event
	for i := range 60 {
		e := meshtest.Event(fmt.Sprintf("c%d", i%3))
		e.Type = fmt.Sprintf("t.%d", i%5)
		all = append(all, e)
	}
	env.Write(all...)
	if _, err := env.Pool.Exec(t.Context(), change); err != nil {
		t.Fatal(err)
	}
	if _, err := env.Pool.Exec(t.Context(), `
		update mesh.outbox set status = s.status, tracked_status = s.tracked
		from (values (0, 'failed', 'failed'), (1, 'failed', 'retry'), (2, 'failed', 'redeliver'), (3, 'pending', 'pending'), (4, 'pending', 'replay'), (5, 'dispatching', 'dispatching'),
			(6, 'dispatching', 'republish'), (7, 'skipped', 'skipped'), (8, 'dispatched', null), (9, 'pending', null)) s (n, status, tracked)
		where seq % 10 = s.n`); err != nil {
		t.Fatal(err)
	}
	if _, err := env.Pool.Exec(t.Context(), `update mesh.outbox set status = 'dispatched' where tracked_status is null and seq < 40`); err != nil {
		t.Fatal(err)
	}
	if _, err := env.Pool.Exec(t.Context(), `update mesh.meta set relay_low = 40`); err != nil {
		t.Fatal(err)
	}
	for _, f := range []operator.Filter{
		{}, {Type: "t.3"}, {Consumer: "c1", Type: "t.2"}, {Status: "failed"}, {Status: "failed", Type: "t.0"}, {Status: "failed", Consumer: "c2"}, {Status: "failed", Consumer: "c0", Type: "t.1"},
		{Status: "pending"}, {Status: "pending", Type: "t.4"}, {Status: "dispatching"}, {Status: "dispatched", Type: "t.3"}, {Status: "skipped", Type: "t.2"}, {AggregateID: "O-1", Type: "t.1"}, {Type: "none"},
	} {
		rows, err := env.Pool.Query(t.Context(), `select id::text from mesh.outbox where ($1 = '' or status = $1) and ($2 = '' or consumer = $2) and ($3 = '' or event_type = $3) order by seq desc`, f.Status, f.Consumer, f.Type)
		if err != nil {
			t.Fatal(err)
		}
		var want []string
		for rows.Next() {
			var id string
			if err := rows.Scan(&id); err != nil {
				t.Fatal(err)
			}
			want = append(want, id)
		}
		for _, limit := range []int{1, 4, 200} {
			var got []string
			pages, cursor := 0, ""
			for {
				page, err := operator.DefaultSchema.List(t.Context(), env.Pool, f, limit, cursor)
				if err != nil {
					t.Fatal(err)
				}
				for _, r := range page.Items {
					got = append(got, r.ID)
					if r.Payload != nil {
						t.Error("a page holds a payload")
					}
				}
				cursor = page.NextCursor
				if cursor == "" {
					break
				}
				pages++
				if pages > 200 {
					t.Fatalf("%+v: the pages do not end", f)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("%+v, limit %d: %d of %d events", f, limit, len(got), len(want))
			}
		}
	}
}

// Without an owner there is no record to decide between two operators: the row does.
func TestOfOperatorsThatMeetWithoutAnOwnerOneWins(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	m, err := mesh.New(env.NC, mesh.Config{})
	if err != nil {
		t.Fatal(err)
	}
	op := fixture.Operator(env, m)
	for round := range 10 {
		id := env.Write(meshtest.Event("nobody"))[0].Row.ID
		results := make(chan error, 8)
		for range 4 {
			go func() { _, err := op.Skip(context.Background(), id, operator.Action{}); results <- err }()
			go func() { _, err := op.Dispatch(context.Background(), id, operator.Action{}); results <- err }()
		}
		won := 0
		for range 8 {
			err := <-results
			var state *operator.StateError
			switch {
			case err == nil:
				won++
			case !errors.As(err, &state):
				t.Errorf("round %d: %v", round, err)
			}
		}
		if won != 1 {
			t.Errorf("round %d: %d won", round, won)
		}
	}
}
