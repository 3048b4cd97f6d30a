//go:build full

package outbox_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestListFiltersByEveryField(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	var all []mesh.Event
	for i := range 24 {
		e := meshtest.Event([]string{"orders", "bills"}[i%2])
		e.Type = []string{"a.b", "a.c"}[i/2%2]
		e.AggregateType = []string{"order", "bill", "user"}[i%3]
		e.AggregateID = fmt.Sprintf("A-%d", i/4)
		e.IdempotencyKey = fmt.Sprintf("k:%d", i)
		e.TraceID = fmt.Sprintf("t-%d", i/6)
		all = append(all, e)
	}
	written := env.Write(all...)
	for i, status := range []string{outbox.StatusDispatching, outbox.StatusDispatched, outbox.StatusFailed, outbox.StatusSkipped} {
		for j := i; j < len(written); j += 5 {
			if _, err := env.Pool.Exec(t.Context(), `update mesh.outbox set status = $2, tracked_status = case when $2 in ('failed', 'skipped') then $2 end where id = $1`, written[j].Row.ID, status); err != nil {
				t.Fatal(err)
			}
		}
	}
	if _, err := env.Pool.Exec(t.Context(), `update mesh.outbox set created_at = timestamptz '2030-01-01' + seq * interval '1 hour'`); err != nil {
		t.Fatal(err)
	}
	var rows []store.Row
	for _, w := range written {
		row, _ := env.Row(w.Row.ID)
		rows = append(rows, row)
	}
	from, to := rows[5].CreatedAt, rows[15].CreatedAt
	for name, c := range map[string]struct {
		filter  operator.Filter
		matches func(store.Row) bool
	}{
		"all":             {operator.Filter{}, func(store.Row) bool { return true }},
		"pending":         {operator.Filter{Status: "pending"}, func(r store.Row) bool { return r.Status == "pending" }},
		"dispatching":     {operator.Filter{Status: "dispatching"}, func(r store.Row) bool { return r.Status == "dispatching" }},
		"dispatched":      {operator.Filter{Status: "dispatched"}, func(r store.Row) bool { return r.Status == "dispatched" }},
		"failed":          {operator.Filter{Status: "failed"}, func(r store.Row) bool { return r.Status == "failed" }},
		"skipped":         {operator.Filter{Status: "skipped"}, func(r store.Row) bool { return r.Status == "skipped" }},
		"consumer":        {operator.Filter{Consumer: "bills"}, func(r store.Row) bool { return r.Consumer == "bills" }},
		"type":            {operator.Filter{Type: "a.c"}, func(r store.Row) bool { return r.Type == "a.c" }},
		"aggregate type":  {operator.Filter{AggregateType: "user"}, func(r store.Row) bool { return r.AggregateType == "user" }},
		"aggregate":       {operator.Filter{AggregateID: "A-3"}, func(r store.Row) bool { return r.AggregateID == "A-3" }},
		"key":             {operator.Filter{IdempotencyKey: "k:7"}, func(r store.Row) bool { return r.IdempotencyKey == "k:7" }},
		"trace":           {operator.Filter{TraceID: "t-2"}, func(r store.Row) bool { return r.TraceID == "t-2" }},
		"created":         {operator.Filter{CreatedFrom: from, CreatedTo: to}, func(r store.Row) bool { return !r.CreatedAt.Before(from) && r.CreatedAt.Before(to) }},
		"several":         {operator.Filter{Status: "failed", Consumer: "orders"}, func(r store.Row) bool { return r.Status == "failed" && r.Consumer == "orders" }},
		"nothing matches": {operator.Filter{Consumer: "nobody"}, func(store.Row) bool { return false }},
	} {
		t.Run(name, func(t *testing.T) {
			var want []string
			for i := len(rows) - 1; i >= 0; i-- {
				if c.matches(rows[i]) {
					want = append(want, rows[i].ID)
				}
			}
			for _, limit := range []int{1, 3, 200} {
				var got []string
				cursor := ""
				for {
					page, err := operator.DefaultSchema.List(t.Context(), env.Pool, c.filter, limit, cursor)
					if err != nil {
						t.Fatal(err)
					}
					if len(page.Items) > limit {
						t.Fatalf("%d items on a page of %d", len(page.Items), limit)
					}
					for _, r := range page.Items {
						got = append(got, r.ID)
					}
					cursor = page.NextCursor
					if cursor == "" {
						break
					}
				}
				if strings.Join(got, " ") != strings.Join(want, " ") {
					t.Errorf("limit %d: got %v, want %v", limit, got, want)
				}
			}
		})
	}
}

func TestPagesDoNotShiftWhenRowsAreWritten(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	old := env.Write(fixture.Events("orders", 4)...)
	page, err := operator.DefaultSchema.List(t.Context(), env.Pool, operator.Filter{}, 2, "")
	if err != nil {
		t.Fatal(err)
	}
	env.Write(fixture.Events("bills", 5)...)
	next, err := operator.DefaultSchema.List(t.Context(), env.Pool, operator.Filter{}, 2, page.NextCursor)
	if err != nil || len(next.Items) != 2 || next.Items[0].ID != old[1].Row.ID || next.NextCursor != "" {
		t.Errorf("next page %+v, %v; want the last page, with 2 events, starting at the second old one", next, err)
	}
}

func TestListRefusesBadInputByName(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	env.Write(fixture.Events("orders", 3)...)
	page, err := operator.DefaultSchema.List(t.Context(), env.Pool, operator.Filter{Consumer: "orders"}, 1, "")
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	for name, c := range map[string]struct {
		filter operator.Filter
		limit  int
		cursor string
		field  string
	}{
		"status":                   {operator.Filter{Status: "done"}, 0, "", "status"},
		"limit too large":          {operator.Filter{}, 201, "", "limit"},
		"limit negative":           {operator.Filter{}, -1, "", "limit"},
		"cursor is garbage":        {operator.Filter{}, 0, "%%%", "cursor"},
		"cursor is no JSON":        {operator.Filter{}, 0, "YWJj", "cursor"},
		"cursor of another filter": {operator.Filter{Consumer: "bills"}, 0, page.NextCursor, "cursor"},
		"NUL":                      {operator.Filter{AggregateID: "a\x00"}, 0, "", "aggregateId"},
		"broken UTF-8":             {operator.Filter{TraceID: "\xff"}, 0, "", "traceId"},
		"empty period":             {operator.Filter{CreatedFrom: now, CreatedTo: now}, 0, "", "createdFrom"},
	} {
		_, err := operator.DefaultSchema.List(t.Context(), env.Pool, c.filter, c.limit, c.cursor)
		var field *mesh.FieldError
		if !errors.As(err, &field) || field.Field != c.field {
			t.Errorf("%s: %v; want a FieldError for the invalid field", name, err)
		}
	}
	if _, _, err := operator.DefaultSchema.Get(t.Context(), env.Pool, "42"); err == nil {
		t.Error("Get took an id that is no UUID")
	}
}
