//go:build full

package recovery

import (
	"testing"

	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	repair "jetmesh/internal/operator/recovery"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A commit that gives up waiting for the synchronous standby is visible. So the retry finds its note, and acks.
func TestNoteThatNoSynchronousStandbyHasIsMissedAfterTheFailover(t *testing.T) {
	t.Parallel()
	for name, key := range map[string]string{"with a key": "order:1", "without": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := fixture.NewPair(t)
			shop := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), p.NC)
			shop.Relay(outbox.RelayConfig{})
			p.Handle(outbox.Handle(outbox.New(p.Pool), mesh.RawRoute("billing", mesh.AnyType), fixture.Effect))
			meshtest.Await(t, "the first mark", func() bool { return scan[bool](t, p.Env, `select exists (select from mesh.mark where counter > 0)`) })
			p.Part(t)
			exec(t, p.Env, `alter system set synchronous_standby_names = 'gone'`)
			exec(t, p.Env, `select pg_reload_conf()`)
			meshtest.Await(t, "the setting", func() bool { return scan[string](t, p.Env, `show synchronous_standby_names`) == "gone" })
			exec(t, p.Env, `checkpoint`) // commits wait once the checkpointer has read the setting

			event := meshtest.Event("billing")
			event.IdempotencyKey = key
			id := shop.Write(event)[0].Row.ID
			meshtest.Await(t, "the handler's commit to be given up", func() bool {
				exec(t, p.Env, `select pg_terminate_backend(pid) from pg_stat_activity join pg_locks using (pid) where wait_event = 'SyncRep' and relation = 'effect'::regclass`)
				return fixture.EffectsOf(t, p.Env, id) == 1
			})
			if row := shop.AwaitStatus(id, outbox.StatusDispatched); row.RetryCount == 0 {
				t.Fatal("the first attempt has succeeded")
			}
			p.FailOver(t)

			m := p.NewMesh()
			meshtest.Await(t, "the alarm", func() bool {
				losses, err := subhealth.ReadLosses(t.Context(), m)
				return err == nil && len(losses) > 0
			})
			_, err := repair.Start(t.Context(), fixture.Operator(p.Env, m), repair.Options{})
			requireNoError(t, err)
			meshtest.Await(t, "the effect", func() bool { return fixture.EffectsOf(t, p.Env, id) == 1 })
		})
	}
}
