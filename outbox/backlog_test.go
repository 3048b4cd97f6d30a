//go:build full

package outbox_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/outbox"
)

// Whatever there is in the table, a look reads a bounded part of it, through indexes.
//
//test:slow
func TestBacklogReadsLittleOfALargeTable(t *testing.T) {
	t.Parallel()
	env := meshtest.WithPool(t, pgtest.Pool(t, meshtest.Migrate))
	fixture.FillRows(t, env, 200_000,
		`case when i > 150000 then 'pending' when i % 10 = 0 then 'failed' else 'dispatched' end`,
		`case when i > 150000 then null when i % 10 = 0 then 'failed' end`)
	for _, analyzed := range []bool{false, true} { // with statistics of an empty table, and of this one
		if analyzed {
			if _, err := env.Pool.Exec(t.Context(), `analyze mesh.outbox`); err != nil {
				t.Fatal(err)
			}
		}
		for statement, args := range operator.BacklogStatements("mesh", 1) {
			err := pgx.BeginFunc(t.Context(), env.Pool, func(tx pgx.Tx) error {
				if _, err := tx.Exec(t.Context(), `select set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true)`); err != nil {
					return err
				}
				var plan []byte
				if err := tx.QueryRow(t.Context(), `explain (analyze, format json) `+statement, args...).Scan(&plan); err != nil {
					return err
				}
				var tree any
				if err := json.Unmarshal(plan, &tree); err != nil {
					return err
				}
				scans := 0
				walk(tree, func(node map[string]any) {
					if node["Relation Name"] != "outbox" {
						return
					}
					scans++
					rows, _ := node["Actual Rows"].(float64)
					filtered, _ := node["Rows Removed by Filter"].(float64)
					if kind := node["Node Type"]; kind != "Index Scan" && kind != "Index Only Scan" || rows+filtered > operator.MaxBacklogScan {
						t.Errorf("analyzed %v: %v reads %v rows in %s", analyzed, kind, rows+filtered, statement)
					}
				})
				if scans == 0 {
					t.Errorf("no scan in %s", plan)
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	b, err := operator.Schema("mesh").Backlog(t.Context(), env.Pool)
	if err != nil {
		t.Fatal(err)
	}
	if b.Pending != 50_000 || !b.Estimated || b.Tracked[outbox.StatusFailed] != 15_000 || b.OldestPending < time.Hour || b.OldestUnsettled < time.Hour || b.Lease.Held() {
		t.Errorf("backlog %+v; want an estimate of 50000 pending, 15000 failed, ages of at least 1h, and no lease held", b)
	}
}

func walk(tree any, visit func(map[string]any)) {
	switch v := tree.(type) {
	case []any:
		for _, e := range v {
			walk(e, visit)
		}
	case map[string]any:
		visit(v)
		for _, e := range v {
			walk(e, visit)
		}
	}
}

func TestBacklogOfAnEmptyOutbox(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	b, err := operator.Schema("mesh").Backlog(t.Context(), env.Pool)
	if err != nil || b.Pending != 0 || b.Estimated || b.OldestPending != 0 || b.OldestUnsettled != 0 || b.Lease.Held() || b.Lease.Epoch != 0 {
		t.Errorf("backlog %+v, %v; want an empty backlog and no lease", b, err)
	}
	env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "a relay to hold the lease", func() bool {
		b, err := operator.Schema("mesh").Backlog(t.Context(), env.Pool)
		return err == nil && b.Lease.Held() && b.Lease.Epoch == 1 && b.Lease.Left <= fixture.LeaseTime
	})
}
