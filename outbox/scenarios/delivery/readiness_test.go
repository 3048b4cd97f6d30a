//go:build full

package delivery

import (
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/diagnose/lasterror"
	"jetmesh/internal/engine/tuning"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/natsx/kv"
	"jetmesh/outbox"
)

// expectLastingError checks that the relay reports the text until mend is called, and whether it is ready meanwhile.
func expectLastingError(t *testing.T, env *meshtest.Env, relay *outbox.Relay, text string, ready bool, mend func()) {
	t.Helper()
	m := env.NewMesh()
	reports := func() []lasterror.Report {
		list, err := lasterror.InNATS(t.Context(), kv.Open(m.JetStream(), m.Names.FloorsBucket()), time.Now())
		requireNoError(t, err)
		return list
	}
	time.Sleep(100 * time.Second)
	if got := reports(); len(got) != 1 || !strings.Contains(got[0].Error+got[0].Remedy, text) {
		t.Errorf("got the reports %+v, want %q", got, text)
	}
	if err := relay.Ready(); (err == nil) != ready {
		t.Errorf("Ready returns %v, want ready %t", err, ready)
	}
	mend()
	time.Sleep(30 * time.Second)
	if got := reports(); len(got) > 0 || relay.Ready() != nil {
		t.Errorf("after the repair, the reports are %+v, and Ready returns %v", got, relay.Ready())
	}
}

// A failing purge holds up no event, so it must not take the process out of service.
func TestRelayWithoutARightTellsWhy(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ harm, mend, text string }{
		"purge": {`revoke delete on mesh.outbox from ROLE`, `grant delete on mesh.outbox to ROLE`, "purge rows"},
		"rows":  {`alter table mesh.scheduled enable row level security`, `create policy relay on mesh.scheduled to ROLE using (true)`, "row-level"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
				env := meshtest.New(t)
				role := "relay_" + env.Pool.Config().ConnConfig.Database
				run := func(sql string) { exec(t, env, strings.ReplaceAll(sql, "ROLE", role)) }
				run(`create role ROLE; grant usage on schema mesh to ROLE; grant all on all tables in schema mesh to ROLE;
					grant all on all sequences in schema mesh to ROLE;` + c.harm)
				restricted := *env
				restricted.Tuning = tuning.Default() // which purges once a minute
				restricted.Pool = pgtest.Reopen(t, env.Pool, func(c *pgx.ConnConfig) { c.RuntimeParams["role"] = role })
				relay, _ := restricted.Relay(outbox.RelayConfig{})
				expectLastingError(t, env, relay, c.text, name == "purge", func() { run(c.mend) })
			})
		})
	}
}

// A commit that waits for a synchronous standby keeps its lock in the same way.
//
//test:slow
func TestRelayWhoseLeaseHangsIsNotReady(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		relay, _ := env.Relay(outbox.RelayConfig{})
		time.Sleep(time.Second)
		tx, err := env.Pool.Begin(t.Context())
		requireNoError(t, err)
		_, err = tx.Exec(t.Context(), `select from mesh.meta for update`)
		requireNoError(t, err)
		expectLastingError(t, env, relay, "synchronous standby", false, func() { requireNoError(t, tx.Rollback(t.Context())) })
	})
}

func TestProcessAtTheLimitOfSubscriptionsTellsWhy(t *testing.T) {
	t.Parallel()
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		server := faketime.NATS(t, natsd.Config{ConfigText: []byte("max_subs: 30")})
		env := meshtest.On(t, faketime.Pool(t), server.Conn())
		relay, _ := env.Relay(outbox.RelayConfig{})
		time.Sleep(time.Second)
		var others []*nats.Subscription
		for range 30 {
			sub, err := env.NC.SubscribeSync("of.the.application")
			requireNoError(t, err)
			others = append(others, sub)
		}
		observer := meshtest.On(t, env.Pool, server.Conn())
		expectLastingError(t, observer, relay, "raise max_subs", false, func() {
			for _, sub := range others {
				requireNoError(t, sub.Unsubscribe())
			}
			requireNoError(t, env.NC.ForceReconnect())
		})
	})
}
