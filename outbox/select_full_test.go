//go:build full

package outbox_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
)

// A batch takes what a list with the same filter shows, and finds a group among many failures without reading the outbox.
func TestChoiceIsWhatTheListShows(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	exec(t, env, `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id, status, settled_at)
		select gen_random_uuid(), 'c' || i % 3, 't.' || i % 5, 'a', 'A-' || i % 5000, convert_to(repeat('x', 300), 'UTF8'), 'application/json', '', 'dispatched', now()
		from generate_series(1, 20000) i`)
	exec(t, env, `update mesh.outbox set status = case seq % 20 when 10 then 'skipped' else 'failed' end, tracked_status = case seq % 20 when 10 then 'skipped' else 'failed' end, attempt = 1,
		error_code = 'e' || seq % 4, error_message = case when seq % 1000 = 0 then 'rare' else 'often' end, next_retry_at = case when seq % 40 = 0 then now() end where seq % 10 = 0`)
	exec(t, env, `update mesh.outbox set status = 'pending', settled_at = null where seq > 19900 and status = 'dispatched'`)
	exec(t, env, `update mesh.meta set relay_low = 19901`)
	exec(t, env, `vacuum analyze mesh.outbox, mesh.failure`)
	var rare string
	for _, g := range groupsOf(t, env) {
		if g.Error == "rare" && g.Consumer == "c1" {
			rare = g.Fingerprint
		}
	}
	op := operator.Operator{DB: env.Pool}
	yes, past := true, time.Unix(7, 0)
	scans := func() int { return env.TableScans("outbox") }
	before := scans()
	for name, c := range map[string]struct {
		op       string
		query    operator.Query
		statuses []string // that the operation means without any
	}{
		"a group":             {operator.OpReplay, operator.Query{Fingerprints: []string{rare}}, []string{"failed"}},
		"error codes":         {operator.OpReplay, operator.Query{ErrorCodes: []string{"e0", "e7"}, Types: []string{"t.0"}, AggregateID: "A-1000"}, []string{"failed"}},
		"exhausted":           {operator.OpSkip, operator.Query{Exhausted: &yes, Consumers: []string{"c0", "c2"}, FailedFrom: past, CreatedFrom: past}, []string{"failed"}},
		"skipped":             {operator.OpReplay, operator.Query{Statuses: []string{"skipped"}, AggregateTypes: []string{"a", "b"}}, []string{"skipped"}},
		"failed and pending":  {operator.OpFail, operator.Query{Statuses: []string{"failed", "pending"}, Consumers: []string{"c1"}}, []string{"failed", "pending"}},
		"pending cannot fail": {operator.OpFail, operator.Query{Statuses: []string{"pending"}, ErrorCodes: []string{"e0"}}, []string{"pending"}},
	} {
		var got, want []string
		err := op.Select(t.Context(), c.op, c.query, func(c operator.Selected) error {
			if c.Consumer == "" || c.Seq == 0 {
				t.Errorf("%s: %+v; want a consumer and a seq", name, c)
			}
			got = append(got, c.ID)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		c.query.Statuses = c.statuses
		for cursor, first := "", true; first || cursor != ""; first = false {
			page, err := operator.DefaultSchema.Find(t.Context(), env.Pool, c.query, 200, cursor)
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range page.Items {
				want = append(want, r.ID)
			}
			cursor = page.NextCursor
		}
		slices.Reverse(want) // a batch begins with the oldest
		if !slices.Equal(got, want) || len(got) == 0 != (name == "pending cannot fail") {
			t.Errorf("%s: %d events, the list has %d", name, len(got), len(want))
		}
	}
	if n := scans() - before; n != 0 {
		t.Errorf("the outbox was read whole %d times", n)
	}
	for field, q := range map[string]operator.Query{"status": {Statuses: []string{"failed", "dispatched"}}, "fingerprint": {Fingerprints: []string{"x"}}} {
		err := op.Select(t.Context(), operator.OpSkip, q, func(operator.Selected) error { return nil })
		if wrong := (*mesh.FieldError)(nil); !errors.As(err, &wrong) || wrong.Field != field {
			t.Errorf("%s: %v; want a FieldError for that field", field, err)
		}
	}
}
