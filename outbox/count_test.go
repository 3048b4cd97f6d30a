//go:build full

package outbox_test

import (
	"fmt"
	"slices"
	"testing"

	"jetmesh/internal/eventstate"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/outbox"
)

// fillStates gives two consumers and three tenants rows of every status, and some scheduled events.
const fillStates = `
insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, headers, trace_id)
select gen_random_uuid(), (array['mail', 'sms'])[i % 2 + 1], 'type.' || i % 5, 'order', 'O-' || i % 11, '{}', 'application/json',
	case when i % 3 = 0 then '{}' else jsonb_build_object('tenant', 't' || i % 3) end, 'trace'
from generate_series(1, 210) i;
update mesh.outbox set status = (array['pending', 'pending', 'dispatching', 'failed', 'failed', 'skipped', 'dispatched'])[seq % 7 + 1],
	tracked_status = (array[null, 'held', 'dispatching', 'failed', 'failed', 'skipped', null])[seq % 7 + 1],
	next_retry_at = case when seq % 7 = 3 then now() end, error_code = case when seq % 7 in (3, 4) then 'down' end;
insert into mesh.scheduled (id, not_before, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, headers, trace_id)
select gen_random_uuid(), now() + interval '1 day', consumer, event_type, aggregate_type, aggregate_id, payload, content_type, headers, trace_id
from mesh.outbox where seq <= 14`

//test:slow
func TestEachStateIsCountedListedAndSelectedAlike(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	if _, err := pool.Exec(t.Context(), fillStates); err != nil {
		t.Fatal(err)
	}
	var running []string
	if err := pool.QueryRow(t.Context(), `select array_agg(id::text) || 'no uuid'::text from mesh.outbox where seq <= 21`).Scan(&running); err != nil {
		t.Fatal(err)
	}
	list := func(q operator.Query) (ids []string) {
		t.Helper()
		for cursor := ""; ; {
			page, err := operator.DefaultSchema.Find(t.Context(), pool, q, 7, cursor)
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range page.Items {
				state := eventstate.Of(r.Status, r.NextRetryAt != nil, slices.Contains(running, r.ID))
				if !slices.Contains(q.States, state) || q.Tenant != "" && r.Headers["tenant"] != q.Tenant || slices.Contains(ids, r.ID) {
					t.Errorf("%+v lists a %s event of tenant %q, or lists it twice", q, state, r.Headers["tenant"])
				}
				if r.Consumer == q.Unsearched {
					t.Errorf("%+v reveals the tenant of a %s event", q, state)
				}
				ids = append(ids, r.ID)
			}
			cursor = page.NextCursor
			if cursor == "" {
				return ids
			}
		}
	}
	for i, q := range []operator.Query{
		{}, {Tenant: "t1"}, {Consumers: []string{"mail"}}, {Types: []string{"type.1"}, Tenant: "t2"}, {AggregateID: "O-3"},
		{ErrorCodes: []string{"down"}, Tenant: "t1"}, {Statuses: []string{outbox.StatusPending}}, {Tenant: "t1", Unsearched: "sms"},
	} {
		q.Running = running
		counts, err := operator.DefaultSchema.CountStates(t.Context(), pool, q)
		if err != nil || len(counts.Capped) > 0 {
			t.Fatalf("filter %d: got %+v, %v; want exact counts", i, counts, err)
		}
		byState := map[string]int{}
		for _, c := range counts.Counts {
			byState[c.State] += c.Events
		}
		if want := "map[exhausted:30 handled:30 retrying:27 running:12 scheduled:14 skipped:30 waiting:81]"; i == 0 && fmt.Sprint(byState) != want {
			t.Errorf("got %v, want %s", byState, want)
		}
		for j, state := range eventstate.All {
			other := eventstate.All[(j+3)%len(eventstate.All)]
			q.States = []string{state, other}
			if got := len(list(q)); got != byState[state]+byState[other] {
				t.Errorf("filter %d: %d are listed as %v; the counts are %v", i, got, q.States, byState)
			}
			q.States = []string{state}
			if got := len(list(q)); got != byState[state] {
				t.Errorf("filter %d: %d are listed as %s; the counts are %v", i, got, state, byState)
			}
			selected := 0
			err := operator.Operator{DB: pool}.Select(t.Context(), operator.OpSkip, q, func(operator.Selected) error { selected++; return nil })
			skippable := !slices.Contains([]string{eventstate.Scheduled, eventstate.Skipped, eventstate.Handled}, state)
			if skippable != (err == nil) || skippable && selected != byState[state] {
				t.Errorf("filter %d: a skip of %s events selects %d, %v; the counts are %v", i, state, selected, err, byState)
			}
		}
	}
}

func TestFloodCapsOnlyItsOwnCount(t *testing.T) {
	defer operator.SetCountedRows(20)()
	pool := pgtest.Pool(t, meshtest.Migrate)
	_, err := pool.Exec(t.Context(), `
		insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
		select gen_random_uuid(), case when i <= 100 then 'flood' else 'quiet' end, 'a.b', 'order', 'O-1', '{}', 'application/json', 'trace'
		from generate_series(1, 103) i`)
	if err != nil {
		t.Fatal(err)
	}
	counts, err := operator.DefaultSchema.CountStates(t.Context(), pool, operator.Query{States: []string{eventstate.Waiting}})
	slices.SortFunc(counts.Counts, func(a, b operator.StateCount) int { return b.Events - a.Events })
	if got, want := fmt.Sprint(counts), "{[{flood waiting 20 0 1 20} {quiet waiting 3 0 101 103}] map[waiting:[flood]]}"; err != nil || got != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}
