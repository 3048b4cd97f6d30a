//go:build full

package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/obs/errorgroup"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// Rows are grouped by Postgres, records by Go.
func TestErrorsAreGroupedAlikeInPostgresAndInGo(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	for message, want := range map[string]string{
		"":                                   "",
		"the ledger is down":                 "the ledger is down",
		"dial tcp 10.0.0.1:443: i/o timeout": "dial tcp *: i/o timeout",
		"order 0198f0a0-1111-7000-8000-00000000000f of 'bob' can't be read": "order * of * can't be read",
		`unknown field "total" in ` + "`orders`":                            "unknown field * in *",
		"HTTP 503 after 1.5s, 3/4 done\nsecond line 7":                      "HTTP * after *, * done\nsecond line *",
		"''a' b 'c''d' \"open":                                              "",
		"заказ №17 не найден, ORDER-17_b":                                   "заказ №* не найден, *",
		strings.Repeat("żółć 你好 ", 80) + "17":                               "",
		"* 1 ** 2": "* * * *",
		"550 no such mailbox: <anna@example.com>, try bob@example.com": "* no such mailbox: <*>, try *",
	} {
		got := errorgroup.Pattern(message)
		if want != "" && got != want {
			t.Errorf("%q: %q, want %q", message, got, want)
		}
		var pattern, fingerprint string
		err := pool.QueryRow(t.Context(), `select mesh.error_pattern($1), lpad(to_hex(mesh.error_fingerprint('orders', 'a.b', 'order', 'error', $1)), 16, '0')`, message).Scan(&pattern, &fingerprint)
		if err != nil {
			t.Fatal(err)
		}
		if pattern != got || fingerprint != errorgroup.Fingerprint("orders", "a.b", "order", "error", got) {
			t.Errorf("%q: Postgres makes %q of it, Go %q", message, pattern, got)
		}
	}
}

func groupsOf(t *testing.T, env *meshtest.Env) []operator.FailureGroup {
	t.Helper()
	groups, more, err := operator.DefaultSchema.FailureGroups(t.Context(), env.Pool, operator.GroupFilter{})
	if err != nil || more {
		t.Fatalf("more %v, error %v", more, err)
	}
	return groups
}

func TestFailureGroupsCountEveryFailedEventUntilItSucceeds(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	mended := make(chan struct{})
	m, _ := env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		select {
		case <-mended:
			return nil
		default:
		}
		err := fmt.Errorf("order %q: the ledger is down", d.AggregateID)
		switch d.Type {
		case "order.later":
			return mesh.Postpone(time.Hour, err)
		case "order.never":
			return mesh.Permanent(err)
		}
		return mesh.RetryAfter(10*time.Minute, err)
	}))
	var all []mesh.Event
	for i := range 30 {
		e := meshtest.Event("orders")
		e.Type = []string{"order.later", "order.never", "order.retried"}[i%3]
		e.AggregateID = fmt.Sprintf("O-%d", i)
		all = append(all, e)
	}
	written := env.Write(all...)
	env.AwaitCount(outbox.StatusFailed, 30)
	groups := groupsOf(t, env)
	if len(groups) != 3 || groups[0].EventType != "order.never" {
		t.Fatalf("groups %+v; want 3, with order.never first", groups)
	}
	for _, g := range groups {
		want := map[string][3]int{"order.never": {0, 10, 0}, "order.later": {10, 0, 10}, "order.retried": {10, 0, 0}}[g.EventType]
		if g.Total != 10 || [3]int{g.Retryable, g.Exhausted, g.Postponed} != want || g.Status != "failed" || g.Error != "order *: the ledger is down" || g.Consumer != "orders" {
			t.Errorf("group %+v; want 10 failed events of consumer orders with the ledger error, in the expected states", g)
		}
		if (g.NextRetryAt == nil) != (g.Retryable == 0) || g.FirstSeenAt.IsZero() || g.LastSeenAt.Before(g.FirstSeenAt) {
			t.Errorf("times of %+v; want NextRetryAt only if retryable, and FirstSeenAt <= LastSeenAt", g)
		}
		page, err := operator.DefaultSchema.Find(t.Context(), env.Pool, operator.Query{Fingerprints: []string{g.Fingerprint}}, 200, "")
		if err != nil || len(page.Items) != 10 || !slices.ContainsFunc(page.Items, func(r store.Row) bool { return r.ID == g.Sample && r.Type == g.EventType }) {
			t.Errorf("%d events have the fingerprint of %+v: %v", len(page.Items), g, err)
		}
	}

	close(mended)
	op := operator.Operator{DB: env.Pool, Mesh: m}
	if _, err := op.Skip(t.Context(), written[0].Row.ID, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	for _, w := range written[1:] {
		if _, err := op.Replay(t.Context(), w.Row.ID, operator.Action{}); err != nil {
			t.Fatal(err)
		}
	}
	env.AwaitCount(outbox.StatusDispatched, 29)
	if groups := groupsOf(t, env); len(groups) != 1 || groups[0].Status != "skipped" || groups[0].Total != 1 || groups[0].Exhausted+groups[0].Retryable != 0 {
		t.Errorf("after all others succeeded: %+v", groups)
	}
	if _, err := env.Pool.Exec(t.Context(), `delete from mesh.outbox`); err != nil {
		t.Fatal(err)
	}
	if groups := groupsOf(t, env); len(groups) != 0 {
		t.Errorf("after the purge: %+v; want no group", groups)
	}
}

// What had failed before the table of failures was made is in it, too.
//
//test:slow
func TestMigrateTakesOverFailures(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	conn := connect(t, env.Pool.Config().ConnString())
	if err := outbox.DefaultSchema.MigrateDown(t.Context(), conn, 3, false); err != nil {
		t.Fatal(err)
	}
	env.Write(fixture.Events("orders", 6)...)
	fail := func(seqs string) {
		t.Helper()
		if _, err := conn.Exec(t.Context(), `update mesh.outbox set status = 'failed', tracked_status = 'failed', attempt = 1, error_code = 'error', error_message = 'order ' || seq || ' is lost' where seq in (`+seqs+`)`); err != nil {
			t.Fatal(err)
		}
	}
	fail("1, 2, 3")
	fixture.Migrate(t, conn)
	fail("4, 5")
	groups := groupsOf(t, env)
	if len(groups) != 1 || groups[0].Total != 5 || groups[0].Exhausted != 5 || groups[0].Error != "order * is lost" {
		t.Errorf("groups %+v; want one group of 5 exhausted events with error 'order * is lost'", groups)
	}
}

// A success that touches an index costs six times as much. No index covers what a success changes, so only a full page
// makes it touch one. With the default fillfactor, that happens to a few rows when a whole page is settled at once.
func TestSuccessesTouchNoIndex(t *testing.T) {
	t.Parallel()
	if touched := indexedSuccesses(t, `alter table mesh.outbox set (fillfactor = 40)`); touched > 0 {
		t.Errorf("with room in the pages, %d of 300 updates touched indexes", touched)
	}
	if touched := indexedSuccesses(t, `select`); touched > 75 {
		t.Errorf("by default, %d of 300 updates touched indexes; want at most a quarter", touched)
	}
}

// indexedSuccesses settles 300 events in one statement, and returns how many of the updates touched an index.
func indexedSuccesses(t *testing.T, setup string) int {
	env := meshtest.New(t)
	if _, err := env.Pool.Exec(t.Context(), setup); err != nil {
		t.Fatal(err)
	}
	// No relay runs: it would track the rows that take long on a busy machine, which touches one.
	if err := fixture.Succeed(t.Context(), fixture.RelayOn(t, env, env.Pool), env.Write(fixture.Events("orders", 300)...), nil); err != nil {
		t.Fatal(err)
	}
	env.AwaitCount(outbox.StatusDispatched, 300)
	var updated, hot int
	meshtest.Await(t, "statistics of the updates", func() bool {
		if err := env.Pool.QueryRow(t.Context(), `select n_tup_upd, n_tup_hot_upd from pg_stat_user_tables where relid = 'mesh.outbox'::regclass`).Scan(&updated, &hot); err != nil {
			t.Fatal(err)
		}
		return updated >= 300
	})
	return updated - hot
}

//test:slow
func TestFindTakesSeveralValuesAndSortsByTheLatestFailure(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	var all []mesh.Event
	for i := range 60 {
		e := meshtest.Event(fmt.Sprintf("c%d", i%4))
		e.Type = fmt.Sprintf("t.%d", i%5)
		e.AggregateType = fmt.Sprintf("a%d", i%3)
		e.AggregateID = fmt.Sprintf("A-%d", i%7)
		all = append(all, e)
	}
	env.Write(all...)
	if _, err := env.Pool.Exec(t.Context(), `
		update mesh.outbox set status = case seq % 3 when 0 then 'failed' when 1 then 'dispatched' else 'skipped' end, tracked_status = case seq % 3 when 0 then 'failed' when 2 then 'skipped' end,
			error_code = case when seq % 3 <> 1 then 'e' || seq % 2 end, error_message = 'down', next_retry_at = case when seq % 12 = 0 then now() end,
			updated_at = timestamptz '2030-01-01' + (seq * 37 % 61) * interval '1 hour'`); err != nil {
		t.Fatal(err)
	}
	yes, no := true, false
	failedFrom := time.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		query operator.Query
		where string
	}{
		"consumers":              {operator.Query{Consumers: []string{"c1", "c3"}}, `consumer in ('c1', 'c3')`},
		"types of two consumers": {operator.Query{Consumers: []string{"c1", "c2", "c9"}, Types: []string{"t.1", "t.4"}}, `consumer in ('c1', 'c2') and event_type in ('t.1', 't.4')`},
		"statuses":               {operator.Query{Statuses: []string{"failed", "dispatched"}, AggregateTypes: []string{"a0", "a1"}}, `status in ('failed', 'dispatched') and aggregate_type in ('a0', 'a1')`},
		"failed and skipped":     {operator.Query{Statuses: []string{"failed", "skipped"}}, `status <> 'dispatched'`},
		"error code":             {operator.Query{ErrorCodes: []string{"e1", "e7"}}, `status <> 'dispatched' and error_code = 'e1'`},
		"exhausted":              {operator.Query{Exhausted: &yes, Types: []string{"t.0", "t.3"}}, `status = 'failed' and next_retry_at is null and event_type in ('t.0', 't.3')`},
		"retried":                {operator.Query{Exhausted: &no}, `status = 'failed' and next_retry_at is not null`},
		"failed from":            {operator.Query{FailedFrom: failedFrom, Consumers: []string{"c0", "c1"}}, `status <> 'dispatched' and updated_at >= '2030-01-02Z' and consumer in ('c0', 'c1')`},
		"of an aggregate":        {operator.Query{Statuses: []string{"failed"}, AggregateID: "A-3"}, `status = 'failed' and aggregate_id = 'A-3'`},
		"nothing matches":        {operator.Query{Statuses: []string{"dispatched"}, ErrorCodes: []string{"e1"}}, `false`},
	} {
		for _, latest := range []bool{false, true} {
			order := "seq desc"
			c.query.LatestFailed = latest
			if latest {
				c.where = "(" + c.where + ") and status <> 'dispatched'"
				order = "updated_at desc, seq desc"
			}
			var want []string
			if err := env.Pool.QueryRow(t.Context(), `select coalesce(array_agg(id::text order by `+order+`), '{}') from mesh.outbox where `+c.where).Scan(&want); err != nil {
				t.Fatal(err)
			}
			for _, limit := range []int{1, 7, 200} {
				var got []string
				for cursor, first := "", true; first || cursor != ""; first = false {
					page, err := operator.DefaultSchema.Find(t.Context(), env.Pool, c.query, limit, cursor)
					if err != nil {
						t.Fatal(err)
					}
					cursor = page.NextCursor
					if cursor != "" && len(page.Items) < limit {
						t.Errorf("%s: a page of %d has %d events, and is not the last", name, limit, len(page.Items))
					}
					for _, r := range page.Items {
						got = append(got, r.ID)
					}
				}
				if !slices.Equal(got, want) {
					t.Errorf("%s, limit %d, latest failure first %v: %d events, want %d", name, limit, latest, len(got), len(want))
				}
			}
		}
	}
}

// Postgres is told the types of parameters in each mode but one, where it must find them by itself.
func TestFailuresAreFoundInEveryQueryMode(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	env.Write(fixture.Events("orders", 9)...)
	if _, err := env.Pool.Exec(t.Context(), `update mesh.outbox set status = 'failed', tracked_status = 'failed', error_code = 'e' where seq > 4`); err != nil {
		t.Fatal(err)
	}
	fingerprint, yes, past := groupsOf(t, env)[0].Fingerprint, true, time.Unix(7, 0)
	for _, mode := range fixture.BouncerModes {
		cfg := env.Pool.Config()
		cfg.ConnConfig.DefaultQueryExecMode = mode
		pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer pool.Close()
		for _, q := range []operator.Query{
			{Statuses: []string{"failed"}, Exhausted: &yes, Fingerprints: []string{fingerprint}, ErrorCodes: []string{"e"}, FailedFrom: past, CreatedFrom: past, LatestFailed: true},
			{Statuses: []string{"failed"}, AggregateID: meshtest.Event("orders").AggregateID, Consumers: []string{"orders", "bills"}},
			{Statuses: []string{"failed", "dispatched"}, Consumers: []string{"orders", "bills"}, Types: []string{meshtest.Event("orders").Type}, CreatedFrom: past},
			{Statuses: []string{"failed", "dispatched"}, CreatedFrom: past},
		} {
			found := 0
			for cursor, first := "", true; first || cursor != ""; first = false {
				page, err := operator.DefaultSchema.Find(t.Context(), pool, q, 2, cursor)
				if err != nil {
					t.Fatalf("%s: %v", mode, err)
				}
				found += len(page.Items)
				cursor = page.NextCursor
			}
			if found != 5 {
				t.Errorf("%s: %d events match %+v; want 5", mode, found, q)
			}
		}
		groups, _, err := operator.DefaultSchema.FailureGroups(t.Context(), pool, operator.GroupFilter{Consumer: "orders"})
		if err != nil || len(groups) != 1 || groups[0].Total != 5 {
			t.Errorf("%s: %+v, %v; want one group of 5 events", mode, groups, err)
		}
	}
}

func TestFindRefusesBadInputByName(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	env.Write(fixture.Events("orders", 3)...)
	page, err := operator.DefaultSchema.Find(t.Context(), env.Pool, operator.Query{Consumers: []string{"orders", "bills"}}, 1, "")
	if err != nil || page.NextCursor == "" {
		t.Fatalf("page %+v, error %v; want a next cursor", page, err)
	}
	if next, err := operator.DefaultSchema.Find(t.Context(), env.Pool, operator.Query{Consumers: []string{"bills", "orders"}}, 1, page.NextCursor); err != nil || len(next.Items) != 1 {
		t.Errorf("the same filter in another order: %+v, %v", next, err)
	}
	for field, c := range map[string]struct {
		query  operator.Query
		cursor string
	}{
		"status":      {operator.Query{Statuses: []string{"failed", "done"}}, ""},
		"fingerprint": {operator.Query{Fingerprints: []string{"0123456789abcdeF"}}, ""},
		"errorCode":   {operator.Query{ErrorCodes: make([]string, 101)}, ""},
		"failedFrom":  {operator.Query{FailedFrom: time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)}, ""},
		"cursor":      {operator.Query{Consumers: []string{"orders", "bills"}, LatestFailed: true}, page.NextCursor},
	} {
		_, err := operator.DefaultSchema.Find(t.Context(), env.Pool, c.query, 0, c.cursor)
		if wrong := (*mesh.FieldError)(nil); !errors.As(err, &wrong) || wrong.Field != field {
			t.Errorf("%s: %v; want a FieldError for that field", field, err)
		}
	}
}

// A build that was interrupted leaves an index that Postgres keeps up to date and never reads.
func TestMigrateBuildsIndexesAnewThatWereInterrupted(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	conn := connect(t, pool.Config().ConnString())
	want := shape(t, conn)
	for _, sql := range []string{`drop index mesh.outbox_created`, `update pg_index set indisvalid = false where indexrelid = 'mesh.outbox_kind'::regclass`} {
		if _, err := conn.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	fixture.Migrate(t, conn)
	var valid int
	if err := conn.QueryRow(t.Context(), `select count(*) from pg_index where indexrelid in ('mesh.outbox_kind'::regclass, 'mesh.outbox_created'::regclass) and indisvalid`).Scan(&valid); err != nil {
		t.Fatal(err)
	}
	if got := shape(t, conn); valid != 2 || got != want {
		t.Errorf("%d of 2 are valid:\n%s\nwant:\n%s", valid, got, want)
	}
}
