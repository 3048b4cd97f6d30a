//go:build full

package admin_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestExhaustedEventThatIsSentAgainAfterTheDedupeWindowDoesNotRun(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		var runs atomic.Int64
		o.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
			if runs.Add(1) == 1 {
				return mesh.Permanent(errors.New("no such mailbox"))
			}
			return nil
		}))
		id := o.Write(meshtest.Event("mail"))[0].Row.ID
		runStatements(t, o.Env, `create table unsent as select * from mesh.outbox`)
		_, stop := o.Relay(outbox.RelayConfig{})
		o.AwaitStatus(id, outbox.StatusFailed)
		stop()
		// The row as a relay leaves it that is killed right after the send.
		runStatements(t, o.Env, `update mesh.outbox o set (status, tracked_status, stream_seq, attempt, retry_count) =
			(select status, tracked_status, stream_seq, attempt, retry_count from unsent)`, `update mesh.meta set relay_low = 0`)
		time.Sleep(3 * time.Minute)
		relay, _ := o.Relay(outbox.RelayConfig{})
		time.Sleep(30 * time.Second)
		if sent := relay.Stats().Published; sent != 1 || runs.Load() != 1 {
			t.Errorf("%d messages were sent again, and the handler ran %d times; want one of each", sent, runs.Load())
		}
		o.AwaitStatus(id, outbox.StatusFailed)
	})
}

func TestReadOnlyDatabaseCostsAHandlerNoAttempt(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.Relay(outbox.RelayConfig{})
		pool := pgtest.Reopen(t, o.Pool, func(c *pgx.ConnConfig) { c.RuntimeParams["default_transaction_read_only"] = "on" })
		o.Handle(outbox.Handle(outbox.New(pool), mesh.RawRoute("mail", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }))
		o.write("mail", 1)
		time.Sleep(100 * time.Second)
		overview := look[client.Overview](o, "/overview")
		if o.Count(outbox.StatusFailed) != 0 || len(overview.Causes) != 2 {
			t.Errorf("want the event to wait, and its stall below the error: %+v", overview.Causes)
		}
		o.expectFirst("read-only transaction")
	})
}

func TestRelayReportsRowsThatItMayNotSee(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		role := "relay_" + o.Pool.Config().ConnConfig.Database
		runStatements(t, o.Env, `create role `+role, `grant usage on schema mesh to `+role, `grant all on all tables in schema mesh to `+role,
			`grant all on all sequences in schema mesh to `+role, `alter table mesh.scheduled enable row level security`)
		relay := *o.Env
		relay.Pool = pgtest.Reopen(t, o.Pool, func(c *pgx.ConnConfig) { c.RuntimeParams["role"] = role })
		relay.Relay(outbox.RelayConfig{})
		time.Sleep(70 * time.Second)
		o.expectFirst("row-level security hides the rows of scheduled")
		runStatements(t, o.Env, `create policy relay on mesh.scheduled to `+role+` using (true)`)
		meshtest.Await(t, "the report to end", func() bool { return !strings.Contains(look[client.Overview](o, "/overview").Verdict, "problem") })
	})
}

func TestAdminServerThatMayNotSeeRowsOrRunAQuerySaysSo(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	role := "operator_" + env.Pool.Config().ConnConfig.Database
	runStatements(t, env, `create role `+role, `grant usage on schema mesh to `+role, `grant all on all tables in schema mesh to `+role,
		`grant all on all sequences in schema mesh to `+role, `alter table mesh.outbox enable row level security`)
	s := serve(t, env, func(c *admin.Config) {
		c.DB = pgtest.Reopen(t, env.Pool, func(c *pgx.ConnConfig) { c.RuntimeParams["role"] = role })
	})
	await := func(text string) {
		t.Helper()
		meshtest.Await(t, "the overview to say: "+text, func() bool {
			return strings.Contains(fmt.Sprint(as[client.Overview](s, s.token, "GET", "/overview", "", 200)), text)
		})
	}
	await("row-level security hides the rows of outbox")
	runStatements(t, env, `revoke select on mesh.meta from `+role)
	await("Postgres refuses this admin server. Other processes may still work.")
}
