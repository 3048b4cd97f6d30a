//go:build full

package outbox_test

import (
	"fmt"
	"strings"
	"testing"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/obs/errorgroup"
	"jetmesh/internal/operator"
	"jetmesh/outbox"
)

func TestVariantsKeepStatusCodesInPostgresAndInGo(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	for message, want := range map[string]string{
		"":                                       "none",
		"order 404 is unknown":                   "none",
		"dial tcp 10.0.0.1:443: refused":         "none",
		"took: 500ms, then: 450µs":               "none",
		"balance: 450.25":                        "none",
		"Get http://503.example/a: timeout":      "none",
		"status 50312":                           "none",
		"panic: no\ngoroutine 7: status 503":     "none",
		"payout 17: status 503":                  "503",
		"unexpected status code: 422.":           "422",
		"HTTP/1.1 502 Bad Gateway":               "502",
		`stripe: {"status": "402", "id":7}`:      "402",
		`body "{\"statusCode\":429}"`:            "429",
		"POST /pay/512: 500":                     "500",
		"expected 200, got 404":                  "404",
		"status 503, again status 503":           "503",
		"status 503, then status 422":            "503/422",
		"code 401, code 402, code 403, code 404": "401/402/403",
		"shop (example.com) answered 410 in 503ms (connected after 1ms)": "410",
		"smtp: 451 4.7.1 try again (queue 500)":                          "451/4.7.1",
		`550 "5.1.1 no such mailbox"`:                                    "550/5.1.1",
		"send: 550-5.7.26 unauthenticated":                               "550/5.7.26",
		"ERROR: deadlock detected (SQLSTATE 40P01)":                      "40P01",
		strings.Repeat("żółć ", 200) + "(SQLSTATE 23505)":                "23505",
		`call: "rpc error: code = Unavailable desc = no route"`:          "UNAVAILABLE",
		"grpc-status: 14": "14",
	} {
		var got string
		if err := pool.QueryRow(t.Context(), `select mesh.error_variant($1)`, message).Scan(&got); err != nil {
			t.Fatal(err)
		}
		if inGo := errorgroup.Variant(message); got != want || inGo != want || errorgroup.CheckVariant(got) != nil {
			t.Errorf("%.80q: Postgres %q, Go %q, want %q", message, got, inGo, want)
		}
	}
}

// Half of the failures were stored before the schema had variants.
//
//test:slow
func TestStoredAndNewFailuresHaveVariantsAndAreSearched(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	conn := connect(t, env.Pool.Config().ConnString())
	if err := outbox.DefaultSchema.MigrateDown(t.Context(), conn, 13, true); err != nil {
		t.Fatal(err)
	}
	exec(t, env, `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
		select gen_random_uuid(), 'payouts', 'payout.send', 'payout', i, '{}', 'application/json', '' from generate_series(1, 40) i`)
	fail := func(from, to int, status string) {
		exec(t, env, fmt.Sprintf(`update mesh.outbox set status = 'failed', tracked_status = 'failed', attempt = attempt + 1, error_code = 'error',
			error_message = 'Payout P_' || seq || ': status ' || %s where seq between %d and %d`, status, from, to))
	}
	fail(1, 20, "503")
	fixture.Migrate(t, conn)
	fail(21, 28, "503")
	fail(29, 40, "(400 + seq)")
	fail(20, 20, "440")

	groups := groupsOf(t, env)
	if len(groups) != 1 || groups[0].Total != 40 || groups[0].VariantCount != 13 || len(groups[0].Variants()) != 10 {
		t.Fatalf("groups %+v; want one group of 40 events with 13 variants, 10 of them listed", groups)
	}
	g := groups[0]
	if first, second := g.Variants()[0], g.Variants()[1]; first.Key != "503" || first.Total != 27 || first.Error != "Payout P_28: status 503" || first.Sample != g.Sample || second.Key != "440" || second.Total != 2 {
		t.Errorf("group %+v; want variant 503 with 27 events and the group's sample, then 440 with 2", g)
	}
	finds := func(want int, q operator.Query) {
		t.Helper()
		if page, err := operator.DefaultSchema.Find(t.Context(), env.Pool, q, 200, ""); err != nil || len(page.Items) != want {
			t.Errorf("%+v finds %d, want %d: %v", q, len(page.Items), want, err)
		}
	}
	finds(29, operator.Query{Variants: []string{"503", "440"}})
	finds(11, operator.Query{ErrorText: "payout p_1"})
	finds(0, operator.Query{ErrorText: "P%1"})
	finds(0, operator.Query{ErrorText: "payout", Unsearched: "payouts"})
	if found, _, err := operator.DefaultSchema.FailureGroups(t.Context(), env.Pool, operator.GroupFilter{ErrorText: "STATUS 44"}); err != nil || len(found) != 1 || found[0].Total != 2 {
		t.Errorf("searched groups %+v: %v; want one group of 2 events", found, err)
	}

	exec(t, env, `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
		values (gen_random_uuid(), 'audit-on-payouts', 'payout.send', 'payout', '41', '{}', 'application/json', '')`)
	fail(41, 41, "599")
	finds(1, operator.Query{ErrorText: "599", Unsearched: "payout"})
	finds(0, operator.Query{ErrorText: "599", Unsearched: "payouts"})
	exec(t, env, `delete from mesh.outbox where seq = 41`)

	exec(t, env, `update mesh.outbox set error_message = null where seq = 1`)
	finds(0, operator.Query{ErrorText: "P_1:"})
}
