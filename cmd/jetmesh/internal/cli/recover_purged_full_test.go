//go:build full

package cli

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/owedreplay"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestOwedReplayNamesItsPurgedEvents(t *testing.T) {
	t.Parallel()
	const (
		written     = "--subscriber orders"
		published   = "--topic order.placed"
		purgeCopies = `delete from mesh.outbox;`
		purgeLog    = `delete from mesh.topic_event; update mesh.topic set purged = published, purged_until = last_at;`
	)
	mark := func(consumer, age string) string {
		return `update mesh.meta set purged_written = jsonb_build_object('` + consumer + `', now() - interval '` + age + `')`
	}
	for name, c := range map[string]struct {
		takes, purge string
		lacks        bool
	}{
		"a part of the period":   {written, mark("orders", "2 hours"), true},
		"the whole period":       {written, mark("orders", "-2 hours"), true},
		"before the period":      {written, mark("orders", "25 hours"), false},
		"another consumer":       {written, mark("invoices", "2 hours"), false},
		"the copies":             {published, purgeCopies, true},
		"the copies and the log": {published, purgeCopies + purgeLog, true},
		"only the log":           {published, purgeLog + `update mesh.outbox set settled_at = now() - interval '25 hours'`, false},
		"no published event":     {published, `select`, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := &lossyMesh{operatedMesh: operatedWithHooks(t)}
			_, stopRelay := m.Relay(outbox.RelayConfig{})
			id, _ := m.createHook("--url http://127.0.0.1 " + c.takes)
			if c.takes == published {
				m.publishOrder("order.placed")
			} else {
				m.Write(meshtest.Event("orders"))
			}
			m.AwaitCount(outbox.StatusDispatched, 1)
			stopRelay()
			must(m.Pool.Exec(t.Context(), c.purge))(t)

			// The last second is replayed twice, and no relay runs in between. So it must not hold the event.
			until := time.Now().Add(2 * time.Second).Truncate(time.Second)
			period := owedreplay.Period{Endpoint: id, Since: until.Add(-24 * time.Hour), Until: until}
			bucket := mesh.Documents{Mesh: m.admin.Service.Mesh, Bucket: m.admin.Service.Mesh.Names.AdminBucket()}
			must(bucket.Put(t.Context(), "owed-replay."+id, must(json.Marshal(period))(t), 0, 0))(t)
			m.await("is owed a replay", "webhooks show -o json "+id) // until then, the command starts no empty job

			period.Since = period.Since.Add(-24 * time.Hour) // only the owed part of a wider replay matters
			code, out, errs := runCommand(t, strings.Fields(period.Command() + " --yes")[1:]...)
			meshtest.Await(t, "the replay to be noted", func() bool { // the command does not wait for an empty job
				r := must(owedreplay.Of(bucket.Mesh).Stored(t.Context()))(t)[id]
				return r == nil || len(r.Made) > 0
			})
			warned := strings.Contains(strings.Join(strings.Fields(errs), " "), "may have been purged")
			if owed := len(m.owed()) > 0; code != exitOK || warned != c.lacks || owed != c.lacks {
				t.Fatalf("code %d, warned %t, still owed %t; want both %t:\n%s%s", code, warned, owed, c.lacks, out, errs)
			}
			if !c.lacks {
				return
			}
			m.await("may have been purged", "overview -o json")
			period.Since = until.Add(-time.Second)
			m.await(period.Command(), "overview -o json")
			m.expect(exitOK, "", "", strings.TrimPrefix(period.Command(), "jetmesh ")+" --yes")
			meshtest.Await(t, "the overview's command to end the alarm", func() bool { return len(m.owed()) == 0 })
		})
	}
}
