//go:build full

package admin_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga"
)

func (o *onCall) adopt() {
	o.t.Helper()
	op := operator.Operator{DB: o.Pool, Mesh: o.NewMesh()}
	adoption, err := op.Adoption(o.t.Context())
	if err == nil {
		err = op.Adopt(o.t.Context(), adoption)
	}
	if err != nil || !adoption.Kept {
		o.t.Fatalf("adoption %+v: %v", adoption, err)
	}
}

// expectAdoptionAdvice checks that the overview and doctor name who waits, with the remedy.
func (o *onCall) expectAdoptionAdvice(who string) {
	o.t.Helper()
	causes := look[client.Overview](o, "/overview").Causes
	if !slices.ContainsFunc(causes, func(c client.Cause) bool {
		return c.NeedsPerson && strings.Contains(c.Text, who) && strings.Contains(c.Remedy, "jetmesh outbox adopt")
	}) {
		o.t.Errorf("the overview does not name %q with the remedy: %+v", who, causes)
	}
	o.expectFinding("error", "process.failing", who, "a copy", "jetmesh outbox adopt")
}

// startWelcome starts a process with a transactional handler, and returns its log.
func (o *onCall) startWelcome(pool *pgxpool.Pool) *logtest.Log {
	service, log := *o.Env, new(logtest.Log)
	service.Log = zerolog.New(log)
	service.Handle(outbox.Handle(outbox.New(pool), mesh.RawRoute("welcome", mesh.AnyType), func(context.Context, pgx.Tx, mesh.Delivery[[]byte]) error { return nil }))
	time.Sleep(time.Second)
	return log
}

func TestRunningRelayWaitsForTheAdoptionOfACopy(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		service, log := *o.Env, new(logtest.Log)
		service.Log = zerolog.New(log)
		service.Relay(outbox.RelayConfig{})
		o.startWelcome(o.Pool)
		o.AwaitStatus(o.Write(meshtest.Event("welcome"))[0].Row.ID, outbox.StatusDispatched)

		o.SwitchToCopy()
		time.Sleep(3 * time.Second)
		id := o.Write(meshtest.Event("welcome"))[0].Row.ID
		time.Sleep(35 * time.Second)
		if row, _ := o.Row(id); row.Status != outbox.StatusPending {
			t.Errorf("the copy's event is %s before the adoption", row.Status)
		}
		o.expectAdoptionAdvice("relay of")
		if n := strings.Count(log.String(), "jetmesh outbox adopt"); n != 1 {
			t.Errorf("the log has the remedy %d times, want once:\n%s", n, log)
		}

		o.adopt()
		o.AwaitStatus(id, outbox.StatusDispatched)
		o.awaitCalm()
	})
}

func TestRunningSagaRelayWaitsForTheAdoptionOfACopy(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		_, stop := o.Relay(outbox.RelayConfig{})
		log := new(logtest.Log)
		relay, err := saga.NewRelay(saga.RelayConfig{Pool: o.Pool, Logger: zerolog.New(log)})
		if err != nil {
			t.Fatal(err)
		}
		o.Run("saga relay", relay.Run)
		time.Sleep(time.Second)
		stop()

		o.SwitchToCopy()
		runStatements(t, o.Env, `insert into mesh.saga (id, name, owner, due_at, trace_id) values (gen_random_uuid(), 'order', 'dead process', now(), 't')`)
		claimed := func() (is bool) {
			return o.Pool.QueryRow(t.Context(), `select attempts > 0 from mesh.saga`).Scan(&is) == nil && is
		}
		time.Sleep(45 * time.Second) // longer than one report lasts
		if claimed() {
			t.Error("the relay has claimed the copy's saga before the adoption")
		}
		o.expectAdoptionAdvice("role saga")
		if n := strings.Count(log.String(), "jetmesh outbox adopt"); n != 1 {
			t.Errorf("the log has the remedy %d times, want once:\n%s", n, log)
		}

		o.adopt()
		o.Relay(outbox.RelayConfig{})
		meshtest.Await(t, "the relay to claim the saga", claimed)
		o.awaitCalm()
	})
}

func TestOneNameOnTwoServersOfOneImageIsDivided(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		twin := meshtest.WithPool(t, faketime.Pool(t))
		twin.FromImage()
		o.FromImage()
		o.Relay(outbox.RelayConfig{})
		o.startWelcome(o.Pool)
		o.startWelcome(twin.Pool)
		o.write("welcome", 20)
		time.Sleep(70 * time.Second)
		o.expectHealth("welcome", "divided attention")
	})
}

func TestReplicasAreNotDividedByAnAdoption(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		runStatements(t, o.Env, `grant usage on schema mesh to pg_signal_backend; grant insert on mesh.inbox to pg_signal_backend`)
		withoutMeta := pgtest.Reopen(t, o.Pool, func(c *pgx.ConnConfig) { c.RuntimeParams["role"] = "pg_signal_backend" })
		_, stop := o.Relay(outbox.RelayConfig{})
		logs := []*logtest.Log{o.startWelcome(o.Pool), o.startWelcome(withoutMeta)}
		o.write("welcome", 20)
		o.AwaitCount(outbox.StatusDispatched, 20)
		time.Sleep(5 * time.Second)
		stop()

		o.SwitchToCopy()
		o.Pool.Reset()
		withoutMeta.Reset()
		time.Sleep(6 * time.Second) // until the relay's last pull has ended
		o.adopt()
		o.Relay(outbox.RelayConfig{})
		o.write("welcome", 1) // only one process handles an event in the copy
		for range 14 {
			time.Sleep(5 * time.Second)
			if h := look[client.Subscription](o, "/subscriptions/welcome").Health; h.State == "divided" {
				t.Fatalf("welcome is divided: %+v", h)
			}
		}
		for _, log := range logs {
			if log.Has("several databases") || log.Has("another database") {
				t.Errorf("a process has logged:\n%s", log)
			}
		}
	})
}

func TestEraseRefusesTheMeshOfAnotherServerOfItsImage(t *testing.T) {
	incident(t, func(t *testing.T, o *onCall) {
		o.FromImage()
		o.Relay(outbox.RelayConfig{})
		time.Sleep(15 * time.Second) // the admin server announces its outbox
		production := meshtest.New(t)
		production.FromImage()
		production.Relay(outbox.RelayConfig{})
		time.Sleep(time.Second)
		_, err := admin.Eraser{DB: production.Pool, Mesh: o.NewMesh(), DryRun: true}.Erase(t.Context(), "order", "1")
		if err == nil || !strings.Contains(err.Error(), "no relay on this mesh") {
			t.Errorf("erasing through the other mesh: got %v, want a refusal", err)
		}
		if _, err := (admin.Eraser{DB: o.Pool, Mesh: o.NewMesh(), DryRun: true}).Erase(t.Context(), "order", "1"); err != nil {
			t.Errorf("erasing through the outbox's own mesh: %v", err)
		}
	})
}
