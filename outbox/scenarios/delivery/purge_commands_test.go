//go:build full

package delivery

import (
	"maps"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/outbox"
)

func TestPurgeKeepsTheRowOfACommandUntilItHasEnded(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	const year = 365 * 24 * time.Hour
	fixture.InsertCommands(t, env, year-24*time.Hour, 3)
	p := fixture.Purger(t, env, fixture.Week, 2*fixture.Week)
	if gone, _ := rows(t, p); gone != 6 || !maps.Equal(fixture.CommandsByEnd(t, env, `true`), map[string]int{"false": 3}) {
		t.Errorf("%d rows purged, left %v", gone, fixture.CommandsByEnd(t, env, `true`))
	}
	exec(t, env, `update mesh.outbox set command_ended = true where seq = (select min(seq) from mesh.outbox)`)
	exec(t, env, `update mesh.outbox set settled_at = settled_at - interval '2 days' where seq = (select max(seq) from mesh.outbox)`)
	p.Walk()
	if gone, _ := rows(t, p); gone != 2 {
		t.Errorf("%d rows purged when one command had ended and one was over a year old", gone)
	}
	exec(t, env, `update mesh.outbox set status = 'skipped', tracked_status = 'skipped'`)
	p.Walk()
	if gone, _ := rows(t, p); gone != 1 {
		t.Error("the row of an event that was skipped stays")
	}
}

func TestPurgeKeepsTheRowOfASkippedCommandUntilItExpires(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	fixture.InsertCommands(t, env, 2*fixture.Week, 1)
	p := fixture.Purger(t, env, fixture.Week, 2*fixture.Week)
	for _, c := range []struct {
		expiresIn time.Duration
		want      int
	}{{time.Hour, 1}, {-time.Hour, 0}} {
		expires := time.Now().Add(c.expiresIn).UTC().Format(time.RFC3339)
		exec(t, env, `update mesh.outbox set headers = jsonb_build_object('command-expires', $1::text) where command_ended`, expires)
		p.Walk()
		rows(t, p)
		if left := fixture.CommandsByEnd(t, env, `true`)["true"]; left != c.want {
			t.Errorf("%d rows are left of a command that expires in %v, want %d", left, c.expiresIn, c.want)
		}
	}
}

// Stored rows and outcomes may say nothing of the ends of commands. Such rows go after the retention, and none is executed once more.
func TestCommandsWithoutAReportStayAsTheyWere(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	conn := connect(t, env.Pool.Config().ConnString())
	if err := outbox.DefaultSchema.MigrateDown(t.Context(), conn, 3, false); err != nil {
		t.Fatal(err)
	}
	var bridge fixture.Sink
	env.Handle(bridge.On("jetmesh-commands"))
	aged(t, env, "old", outbox.StatusDispatched, 2*fixture.Week, 2*fixture.Week, 5)
	aged(t, env, "young", outbox.StatusDispatched, time.Hour, time.Hour, 5)
	exec(t, env, `update mesh.outbox set consumer = 'jetmesh-commands', published_at = created_at`)
	fixture.Migrate(t, conn)
	exec(t, env, `update mesh.meta set commands_bucket = 'one that was lost', commands_last = 7`)
	env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the relay to know the bucket, and to purge", func() bool {
		return scan[bool](t, env, `select commands_last < 7 from mesh.meta`) && left(t, env)["jetmesh-commands"] == 5
	})
	if n := scan[int](t, env, `select count(*) from mesh.outbox where generation > 0`); n != 0 || bridge.Count() != 0 {
		t.Errorf("%d commands came back", n)
	}
}

// The bucket alone is lost while the relay works, and holds fewer messages than before: made anew, or as it was a while ago.
func TestCommandsComeBackWhenTheirBucketIsLost(t *testing.T) {
	t.Parallel()
	const n = 1500 // more than one statement takes
	for name, lose := range map[string]func(t *testing.T, env *meshtest.Env, stop func()){
		"made anew": func(t *testing.T, env *meshtest.Env, _ func()) {
			js := fixture.RelayJetStream(t, env.NC)
			info, err := js.StreamInfo("KV_mesh-commands")
			if err != nil {
				t.Fatal(err)
			}
			if err := js.DeleteStream("KV_mesh-commands"); err != nil {
				t.Fatal(err)
			}
			if _, err := js.AddStream(&info.Config); err != nil {
				t.Fatal(err)
			}
		},
		"without its end": func(t *testing.T, env *meshtest.Env, stop func()) {
			stop()
			exec(t, env, `update mesh.meta set commands_last = 1000`)
			env.Relay(outbox.RelayConfig{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := meshtest.New(t)
			var bridge, others fixture.Sink
			env.Handle(bridge.On("jetmesh-commands"), others.On("orders"))
			fixture.InsertCommands(t, env, time.Hour, n)
			_, stop := env.Relay(outbox.RelayConfig{})
			env.Write(fixture.Events("orders", 10)...)
			env.AwaitCount(outbox.StatusDispatched, 3*n+10)
			meshtest.Await(t, "the relay to know the bucket", func() bool { return scan[bool](t, env, `select commands_bucket is not null from mesh.meta`) })
			lose(t, env, stop)
			meshtest.Await(t, "the commands", func() bool { return bridge.Count() >= n })
			env.AwaitCount(outbox.StatusDispatched, 3*n+10)
			// The relay restores commands in two passes, and the second may have run already.
			if back := fixture.CommandsByEnd(t, env, `generation > 0`); !maps.Equal(back, map[string]int{"false": n}) || bridge.Count() != n || len(others.Twice()) > 0 {
				t.Errorf("%d events came back, of %v", bridge.Count(), back)
			}
		})
	}
}

// An end is noted, in whatever order it is told, also when somebody held the row.
func TestEndOfACommandIsNoted(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	fixture.InsertCommands(t, env, time.Hour, 1)
	id := scan[string](t, env, `select id::text from mesh.outbox where command_ended is null`)
	tell := func(states ...string) {
		t.Helper()
		var all []wire.Outcome
		for _, state := range states {
			all = append(all, wire.Outcome{EventID: id, Code: "command", Postponed: true, Command: state})
		}
		fixture.Settle(t, env, "bridge", all...)
	}
	is := func(want string) {
		t.Helper()
		meshtest.Await(t, "the row to say "+want, func() bool {
			return scan[string](t, env, `select coalesce(command_ended::text, 'nothing') from mesh.outbox where id = '`+id+`'`) == want
		})
	}
	tell(wire.CommandMade)
	is("false")
	tell(wire.CommandEnded, wire.CommandMade)
	is("true")
	tell(wire.CommandMade, wire.CommandOpen)
	is("false")
	const epoch = `select lease_epoch from mesh.meta`
	began, tx := scan[int64](t, env, epoch), fixture.LockRow(t, env, id)
	tell(wire.CommandEnded)
	other := env.Write(meshtest.Event("orders"))[0].Row.ID
	fixture.Settle(t, env, "orders", wire.Outcome{EventID: other, Attempt: 1})
	env.AwaitStatus(other, outbox.StatusDispatched)
	fixture.Rollback(t, tx)
	is("true")
	if now := scan[int64](t, env, epoch); now != began {
		t.Error("the relay gave up over a row that somebody held")
	}
	if row, attempts := env.Row(id); row.Status != outbox.StatusDispatched || row.Attempt != 1 || len(attempts) != 0 {
		t.Errorf("row %+v with attempts %+v; want it dispatched at attempt 1 without failures", row, attempts)
	}
}

// NATS loses its store in the seconds before a relay first records the bucket.
func TestCommandsComeBackWhenTheStoreIsLostBeforeTheirBucketIsKnown(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	var bridge fixture.Sink
	env.Handle(bridge.On("jetmesh-commands"))
	fixture.InsertCommands(t, env, time.Hour, 1)
	exec(t, env, `update mesh.meta set home = mesh.home(), stream_created = now() - interval '1 day'`)
	env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "the command", func() bool { return bridge.Count() == 1 })
}

// The bridge's report is lost with the store, and its success reaches the new one.
func TestCommandComesBackWhenOnlyTheBridgesSuccessOutlivesTheStore(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	written := env.Write(meshtest.Event("jetmesh-commands"), meshtest.Event("orders"))
	fixture.Settle(t, env, "to await the relay")
	var batch wire.OutcomeBatch
	for _, w := range written {
		batch.Outcomes = append(batch.Outcomes, wire.Outcome{EventID: w.Row.ID, Attempt: 1, StartedAt: time.Now(), PublishedAt: time.Now().Add(-24 * time.Hour)})
	}
	data, err := batch.Encode()
	if err != nil {
		t.Fatal(err)
	}
	subject := "mesh.outcomes." + scan[string](t, env, `select source_id::text from mesh.meta`)
	if _, err := fixture.RelayJetStream(t, env.NC).PublishMsg(&nats.Msg{Subject: subject, Header: nats.Header{wire.InboxHeader: {wire.NoInbox}}, Data: data}); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(written[1].Row.ID, outbox.StatusDispatched)
	if row, _ := env.Row(written[0].Row.ID); row.Status != outbox.StatusPending || row.Generation != 1 {
		t.Errorf("the command's row is %s in generation %d, want it replayed", row.Status, row.Generation)
	}
}
