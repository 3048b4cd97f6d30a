//go:build full

package admin_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A readModel is the table seen, which two processes fill from the events of two outboxes.
type readModel struct {
	t         *testing.T
	servers   []*server
	published int
}

var numbers = mesh.Topic[int]{Type: "number.drawn", AggregateType: "draw"}

func newReadModel(t *testing.T) *readModel {
	servers, _ := servedOutboxes(t, "shop", "billing")
	r := &readModel{t: t, servers: servers}
	servers[1].awaitToken(servers[0].rootID())
	runStatements(t, servers[0].env, `create table seen (n int)`)
	box := outbox.New(servers[0].env.Pool)
	for range 2 {
		servers[0].env.Handle(
			outbox.Handle(box, numbers.Subscriber("loyalty", mesh.FromOldest), func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[int]) error {
				_, err := tx.Exec(ctx, `insert into seen values ($1)`, d.Data)
				return err
			}),
			outbox.OnReset(box, "loyalty", func(ctx context.Context, tx pgx.Tx) error {
				_, err := tx.Exec(ctx, `delete from seen`)
				return err
			}))
	}
	r.publish()
	r.expectEachOnce()
	return r
}

// publish publishes ten further numbers in each outbox.
func (r *readModel) publish() {
	for _, s := range r.servers {
		for range 10 {
			r.published++
			runStatements(r.t, s.env, fmt.Sprintf(`select mesh.publish('number.drawn', 'draw', '%[1]d', '%[1]d')`, r.published))
		}
	}
}

// expectEachOnce waits until the table has every number and no copy is unsettled.
func (r *readModel) expectEachOnce() {
	r.t.Helper()
	var rows, distinct int
	meshtest.Await(r.t, "the read model to be filled", func() bool {
		busy := slices.ContainsFunc(r.servers, func(s *server) bool {
			return s.env.Count(outbox.StatusPending)+s.env.Count(outbox.StatusDispatching) > 0
		})
		err := r.servers[0].env.Pool.QueryRow(r.t.Context(), `select count(*), count(distinct n) from seen`).Scan(&rows, &distinct)
		return err == nil && !busy && distinct == r.published
	})
	if rows != distinct {
		r.t.Fatalf("the read model has %d rows for %d events", rows, distinct)
	}
}

// rebuild repeats the request until the rebuild is done, and returns its run.
func (r *readModel) rebuild(at *server, body string) int {
	r.t.Helper()
	var answer reply
	meshtest.Await(r.t, "the rebuild", func() bool {
		answer = at.ask("POST", base+"/subscribers/loyalty/rebuild", body)
		return answer.status != 202 && answer.status != 503
	})
	if answer.status != 200 {
		r.t.Fatalf("got %s, want the rebuild done", answer)
	}
	return decode[struct{ Run int }](r.t, answer.body).Run
}

func TestResetFillsAReadModelOnceFromSeveralOutboxes(t *testing.T) {
	t.Parallel()
	r := newReadModel(t)
	for i, s := range r.servers {
		r.publish() // these are on their way during the reset
		if run := r.rebuild(s, `{"from":"oldest","reset":true,"force":true}`); run != i+1 {
			t.Fatalf("got run %d, want %d", run, i+1)
		}
		r.publish()
		r.expectEachOnce()
	}
}

func TestOnlyWhoHasEmptiedTheReadModelResumesARebuild(t *testing.T) {
	t.Parallel()
	r := newReadModel(t)
	shop, billing := r.servers[0], r.servers[1]
	const path = "/subscriptions/loyalty"
	type subscription struct {
		Paused    bool
		RebuildID string
	}
	expectRefusal := func(query string) {
		t.Helper()
		if got := shop.ask("POST", base+path+"/resume"+query, `{}`); !got.is(409, "rebuild_waits") || !decoded[subscription](shop, "GET", path, "").Paused {
			t.Fatalf("resume%s: got %s, want a refusal that keeps the pause", query, got)
		}
	}
	emptyAndResume := func(id string) {
		t.Helper()
		runStatements(t, shop.env, `delete from seen`)
		decoded[subscription](shop, "POST", path+"/resume?emptied="+id, `{}`)
		r.expectEachOnce()
	}

	r.publish()
	r.rebuild(billing, `{"from":"oldest"}`)
	r.publish()
	expectRefusal("")
	first := decoded[subscription](shop, "GET", path, "").RebuildID
	emptyAndResume(first)
	decoded[subscription](shop, "POST", path+"/resume", `{}`) // no rebuild waits

	r.rebuild(shop, `{"from":"oldest"}`)
	expectRefusal("?emptied=" + first)
	emptyAndResume("*")
}
