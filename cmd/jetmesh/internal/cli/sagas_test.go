package cli

import (
	"context"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/cmd/jetmesh/internal/operate"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/flowshop"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/outbox"
)

// What show prints as JSON.
type sagaDocument struct {
	client.SagaDetail
	ETag string `json:"etag"`
}

// A dead saga is found, shown, traced, replayed and refused what its state forbids; of another one the steps are skipped.
func TestSagasAreOperated(t *testing.T) {
	t.Parallel()
	o := operated(t)
	shop := o.Shop()
	id, other := shop.Sell(t.Context(), "place-order"), shop.Sell(t.Context(), "refund")
	if stats := shop.Pass(t.Context()); stats.Dead != 2 {
		t.Fatalf("want 2 dead sagas, got %+v", stats)
	}
	if table := o.expect(exitOK, id, "", "sagas ls --outcome dead --name place-order --since 1h"); strings.Contains(table, other) || !strings.Contains(table, "closed") {
		t.Errorf("want only saga %s, with its cause, got %s", id, table)
	}
	if page := answers[client.SagaPage](o, exitOK, "sagas ls --all --limit 1"); len(page) != 1 || len(page[0].Items) != 2 || page[0].Items[0].Id != other || page[0].Items[1].Id != id {
		t.Errorf("want the sagas %s and %s in this order, got %+v", other, id, page)
	}
	o.expect(exitUsage, "", "invalid_request", "sagas ls --outcome lost")
	shown := answers[sagaDocument](o, exitOK, "sagas show "+id)
	if len(shown) != 1 || shown[0].Id != id || shown[0].ETag == "" || len(shown[0].Steps) != 2 {
		t.Fatalf("want saga %s with an ETag and 2 steps, got %+v", id, shown)
	}
	o.expect(exitOK, "2, charge-card, DEAD, no response, compensation tried 6 times", "", "sagas show "+id)
	o.expect(exitOK, "step 1, reserve-stock, of saga place-order: DEAD", "", "trace "+id)

	o.expect(exitOK, "saga "+id+" is aborting, 2 steps to undo", "", "sagas replay "+id+" --reason mended --if-match", shown[0].ETag)
	o.expect(exitOK, id, "", "sagas ls --outcome undoing")
	o.expect(operate.ExitConflict, "", "saga "+id, "sagas replay "+id+" --if-match", shown[0].ETag)
	shop.Mend()
	shop.Pass(t.Context())
	if p := o.problems(operate.ExitConflict, "sagas replay "+id); len(p) != 1 || p[0].Code != "illegal_transition" || p[0].CurrentStatus != "compensated" || p[0].Target != "saga "+id {
		t.Errorf("want illegal_transition for the compensated saga, got %+v", p)
	}

	old := o.Shop().Sell(t.Context(), "old")
	if _, err := o.Pool.Exec(t.Context(), `update mesh.saga set created_at = now() - interval '29 days'`); err != nil {
		t.Fatal(err)
	}
	o.expect(exitOK, "older than the barrier's retention", "", "sagas show "+other)
	o.expect(exitOK, "is aborting", "older than the barrier's retention", "sagas replay "+old)

	o.expect(operate.ExitNotFound, "", "step 3", "sagas skip-step "+other+" 3")
	o.expect(exitOK, "saga "+other+" is dead, 1 step to undo", "", "sagas skip-step "+other+" 2 --reason", "paid back by hand")
	o.expect(exitOK, "saga "+other+" is compensated, 0 steps to undo", "", "sagas skip-step "+other+" 1")
	o.expect(exitOK, "skipped by ann: paid back by hand", "", "sagas show "+other)
	o.expect(operate.ExitNotFound, "", "saga nobody", "sagas show nobody")
}

// The role saga needs Postgres alone. It takes a saga that no service ends, and does not say that it was undone.
func TestServeTakesSagasThatNobodyEnds(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, meshtest.Migrate)
	id := meshtest.WithPool(t, pool).Shop().Sell(t.Context(), "place-order")
	ctx, end := context.WithCancel(t.Context())
	defer end()
	var stdout, stderr output
	ended := make(chan int, 1)
	go func() {
		ended <- runHere(ctx, t, []string{"serve", "--roles", "saga", "--saga-orphan-after", "1ms", "--listen", "127.0.0.1:0",
			"--database-url", pool.Config().ConnString(), "--log-level", "error"}, &stdout, &stderr)
	}()
	meshtest.Await(t, "a pass over the saga", func() bool {
		select {
		case code := <-ended:
			t.Fatalf("serve ended with %d: %s", code, stderr.String())
		default:
		}
		var failed bool
		err := pool.QueryRow(t.Context(), `select outcome = 'aborting' and attempts > 0 and owner = '' from mesh.saga where id = $1`, id).Scan(&failed)
		if err != nil {
			t.Fatal(err)
		}
		return failed
	})
	_, url, _ := strings.Cut(stdout.String(), "metrics at ")
	url, _, _ = strings.Cut(url, "\n")
	// Both give up on a Postgres that is slow for a moment.
	served := &clitest.Monitored{T: t, Base: strings.TrimSuffix(url, "/metrics")}
	served.Await("/metrics", 200, `jetmesh_saga_open{outcome="aborting"} 1`)
	served.Await("/readyz", 200)
	end()
	if code := <-ended; code != exitOK || !strings.Contains(stdout.String(), "ready") {
		t.Errorf("want exit code 0 after ready, got exit code %d: %s%s", code, stdout.String(), stderr.String())
	}
}

func TestFlowsAreOperated(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	shop := flowshop.Open(t, o.Env)
	retried, skipped, resolved, waiting := shop.Dead("O-1"), shop.Dead("O-2"), shop.Dead("O-3"), shop.Waiting("O-4")
	if table := o.expect(exitOK, retried, "", "sagas flows --state dead --aggregate-id O-1"); strings.Contains(table, skipped) || !strings.Contains(table, "stock.reserve") {
		t.Errorf("want only flow %s, with its step, got %s", retried, table)
	}
	o.expect(exitOK, "running at payment.collect, for ", "", "sagas show "+waiting)
	o.expect(exitOK, "payment.collect was refused: no funds", "", "sagas show "+retried)
	type flowDocument struct {
		client.FlowDetail
		ETag string `json:"etag"`
	}
	if shown := answers[flowDocument](o, exitOK, "sagas show "+retried); len(shown) != 1 || shown[0].State != client.FlowDead {
		t.Errorf("want the dead flow as JSON, got %+v", shown)
	}
	o.expect(exitOK, "flow ship-order: stock.reserve succeeded", "", "trace O-1")
	o.expect(exitUsage, "", "--reason is required", "sagas resolve "+resolved)
	o.expect(operate.ExitConflict, "", "it is running, not dead", "sagas resolve "+waiting+" --reason late")
	o.expect(exitOK, "flow "+resolved+" is resolved", "may still wait", "sagas resolve "+resolved+" --reason by-hand")
	o.expect(exitOK, "flow "+skipped+" is undoing", "may still wait", "sagas skip-undo "+skipped+" --reason by-hand")
	shop.Mend()
	o.expect(exitOK, "is undoing at stock.reserve", "", "sagas replay "+retried, "--token", o.token("outbox:saga:replay"))
	o.expect(exitOK, "flow "+waiting+" is running at payment.collect", "", "sagas replay "+waiting)
	o.expect(exitOK, "is undoing at payment.collect", "", "sagas undo "+waiting+" --reason cancelled")
	for _, id := range []string{retried, skipped, waiting} {
		shop.Await(id, "undone")
	}
}

func TestFlowsAreListedByWaitAndShowTheirRequest(t *testing.T) {
	t.Parallel()
	o := operated(t)
	o.Relay(outbox.RelayConfig{})
	shop := flowshop.Open(t, o.Env)
	shop.Waiting("O-1")
	failing, flagged := shop.Failing("O-2"), shop.Flagged("O-3")
	o.await("dead letter: the bank is closed", "sagas show "+failing)
	o.expect(exitOK, "consumer payments", "", "sagas flows --waiting 0s")
	o.expect(exitOK, flagged, "", "sagas flows --state flagged")
	o.expect(exitOK, "then retry the flow", "", "sagas show "+failing)
	o.expect(exitOK, "is done", "", "sagas resolve "+flagged+" --reason checked")
}
