//go:build full

package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/flows/flowstate"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

const (
	lossWarning     = "the database lacks its latest transactions"
	nothingInFlight = "no event was in flight"
	flowReports     = `select count(*) from mesh.outbox where event_type = 'flow.failover'`
	stillDebounced  = `select (select count(*) from mesh.scheduled where debounce_key is not null) + (select count(*) from mesh.topic_scheduled where debounce_key is not null)`
)

// A loggedPair is a pair that takes part in a flow, and has 100 events debounced for a day.
type loggedPair struct {
	*fixture.Pair
	log       *logtest.Log
	stopRelay func()
}

// eachServer runs a test on a pair with the WAL functions, and on one without them.
func eachServer(t *testing.T, test func(*testing.T, *loggedPair)) {
	t.Parallel()
	for name, refused := range map[string]bool{"WAL functions": false, "no WAL functions": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := &loggedPair{Pair: fixture.NewPair(t), log: new(logtest.Log)}
			if refused {
				exec(t, p.Env, pgtest.RefuseWALFunctions)
			}
			p.Log = zerolog.New(io.MultiWriter(p.log, logtest.Tail(t))).Level(zerolog.InfoLevel)
			p.Handle(fixture.PlainHandler("flow-order"))
			_, p.stopRelay = p.Relay(outbox.RelayConfig{})
			reply := meshtest.Event("flow-order")
			reply.Type = flowstate.TypeReplied
			p.AwaitStatus(p.Write(reply)[0].Row.ID, outbox.StatusDispatched)
			exec(t, p.Env, `select mesh.debounce('24 h', c, 'clock.ticked', 'clock', n::text, '0') from generate_series(1, 50) n, unnest(array['search', '']) c`)
			test(t, p)
		})
	}
}

// switchOver stops the primary cleanly. The standby then has all of its WAL, unless the two were parted.
func (p *loggedPair) switchOver(t *testing.T) {
	t.Helper()
	if err := p.Primary.Stop(); err != nil {
		t.Fatal(err)
	}
	p.Promote(t)
}

// awaitRelay waits until a relay has compared the new server with the old one, and has delivered an event there.
func (p *loggedPair) awaitRelay(t *testing.T) {
	t.Helper()
	meshtest.Await(t, "the relay's verdict", func() bool { return p.log.Has("timeline_before") })
	p.AwaitStatus(p.Write(meshtest.Event("flow-order"))[0].Row.ID, outbox.StatusDispatched)
}

// awaitQuiet waits until the last message is older than the relay allows the servers' clocks to differ.
func (p *loggedPair) awaitQuiet(t *testing.T) {
	t.Helper()
	meshtest.Await(t, "the last message to grow old", func() bool {
		return scan[bool](t, p.Env, `select max(published_at) < now() - interval '3 s' from mesh.outbox`)
	})
}

func (p *loggedPair) want(t *testing.T, query string, want int) {
	t.Helper()
	if got := scan[int](t, p.Env, query); got != want {
		t.Errorf("%s: got %d, want %d", query, got, want)
	}
}

// checkpoint decodes what the relay has stored in NATS.
func (p *loggedPair) checkpoint(t *testing.T, into any) {
	t.Helper()
	info, err := fixture.RelayJetStream(t, p.NC).ConsumerInfo("MESH_OUTCOMES", mesh.Names{}.OutcomesDurable(scan[string](t, p.Env, fixture.SourceID)))
	if err == nil {
		err = json.Unmarshal([]byte(info.Config.Metadata["mesh.database"]), into)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// killRelay stops the relay, and leaves its lease as a killed relay does. The checkpoint then has the last renewal.
func (p *loggedPair) killRelay(t *testing.T) {
	t.Helper()
	p.stopRelay()
	var stored struct {
		Holder   string
		Database struct{ Lease time.Time }
	}
	p.checkpoint(t, &stored)
	exec(t, p.Env, `update mesh.meta set lease_holder = $1, lease_until = $2`, stored.Holder, stored.Database.Lease)
}

func TestPlannedSwitchoverIsNoLoss(t *testing.T) {
	eachServer(t, func(t *testing.T, p *loggedPair) {
		retrying := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return errors.New("later") })
		retrying.Backoff = mesh.Backoff{Base: 1000 * time.Hour, Cap: 1000 * time.Hour}
		p.Handle(retrying)
		p.AwaitStatus(p.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusFailed)
		p.awaitQuiet(t)
		p.switchOver(t)
		p.Write(meshtest.Event("flow-order"))
		p.awaitRelay(t)
		p.want(t, stillDebounced, 100)
		p.want(t, flowReports, 0)
		p.want(t, `select count(*) from mesh.outbox where generation > 0`, 0)
		if p.log.Has(lossWarning) || !p.log.Has(nothingInFlight) {
			t.Error("the relay has recovered from a loss")
		}
	})
}

// The stream no longer has a message to compare, and another outbox could have sent requests. The lease is the proof.
func TestSwitchoverOfAnIdleOutboxAmongOthersIsNoLoss(t *testing.T) {
	eachServer(t, func(t *testing.T, p *loggedPair) {
		fixture.StartRelay(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), p.NC))
		fixture.AwaitAcked(t, p.Env, "flow-order", 1)
		if err := fixture.RelayJetStream(t, p.NC).PurgeStream("MESH_EVENTS"); err != nil {
			t.Fatal(err)
		}
		lease := scan[time.Time](t, p.Env, `select lease_until from mesh.meta`)
		meshtest.Await(t, "renewals well after the last event", func() bool {
			return scan[bool](t, p.Env, `select lease_until > $1::timestamptz + interval '6 s' from mesh.meta`, lease)
		})
		p.switchOver(t)
		p.awaitRelay(t)
		p.want(t, flowReports, 0)
		if !p.log.Has(nothingInFlight) {
			t.Error("the relay has recovered from a loss")
		}
	})
}

func TestSwitchoverWithoutARelayIsNoLoss(t *testing.T) {
	eachServer(t, func(t *testing.T, p *loggedPair) {
		p.stopRelay()
		p.switchOver(t)
		p.Relay(outbox.RelayConfig{})
		p.awaitRelay(t)
		p.want(t, stillDebounced, 100)
		p.want(t, flowReports, 0)
		if !p.log.Has(nothingInFlight) {
			t.Error("the relay has recovered from a loss")
		}
	})
}

// Every record of the relay survives, so only the event in flight gives a reason for doubt.
func TestStandbyThatLacksOnlyAHandlersCommitGetsItsEffect(t *testing.T) { loseHandlersCommit(t, "") }

// The relay has applied a failure an hour late, so the row shows the retry as due later than it ran.
func TestStandbyThatLacksOnlyARetrysCommitGetsItsEffect(t *testing.T) {
	loseHandlersCommit(t, `update mesh.outbox set status = 'failed', tracked_status = 'failed', started_at = now() - interval '1 hour', updated_at = now(),
		next_retry_at = now() + interval '30 minutes' where consumer = 'mail'`)
}

// loseHandlersCommit runs the statement prepare while a handler waits, and then loses the handler's commit.
func loseHandlersCommit(t *testing.T, prepare string) {
	eachServer(t, func(t *testing.T, p *loggedPair) {
		gate := make(chan struct{})
		open := sync.OnceFunc(func() { close(gate) })
		defer open()
		p.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(ctx context.Context, d mesh.Delivery[[]byte]) error {
			<-gate
			_, err := p.Pool.Exec(ctx, `insert into effect values ($1, 'sent')`, d.ID)
			return err
		}))
		id := p.Write(meshtest.Event("mail"))[0].Row.ID
		p.AwaitStatus(id, outbox.StatusDispatching)
		p.killRelay(t)
		exec(t, p.Env, prepare)
		p.Part(t)
		open()
		fixture.AwaitAcked(t, p.Env, "mail", 1)
		p.switchOver(t)
		p.want(t, `select count(*) from effect`, 0)
		p.Relay(outbox.RelayConfig{})
		p.AwaitStatus(id, outbox.StatusDispatched)
		p.want(t, `select count(*) from effect`, 1)
		p.want(t, stillDebounced, 100)
		p.want(t, flowReports, 1)
	})
}

// No row of this outbox tells of a participant's commit, if the request came from another outbox.
func TestStandbyThatLacksOnlyAParticipantsCommitTellsTheFlows(t *testing.T) {
	eachServer(t, func(t *testing.T, p *loggedPair) {
		other := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), p.NC)
		other.Relay(outbox.RelayConfig{})
		p.Handle(outbox.Handle(outbox.New(p.Pool), mesh.RawRoute("stock", mesh.AnyType), fixture.Effect))
		p.killRelay(t)
		p.Part(t)
		other.AwaitStatus(other.Write(meshtest.Event("stock"))[0].Row.ID, outbox.StatusDispatched)
		p.switchOver(t)
		p.Relay(outbox.RelayConfig{})
		p.awaitRelay(t)
		p.want(t, flowReports, 1)
		p.want(t, stillDebounced, 100)
	})
}

// The standby still has two events waiting that were sent and handled. Their failure records must not answer for the
// payloads that replace them.
func TestOnlyDebouncedEventsThatWereSentAreReleasedAfterALoss(t *testing.T) {
	eachServer(t, func(t *testing.T, p *loggedPair) {
		var ran fixture.Runs
		handle := func(route mesh.Route[int]) mesh.Subscription {
			return fixture.QuickRetries(mesh.Handle(route, func(_ context.Context, d mesh.Delivery[int]) error {
				if ran.Add(fmt.Sprint(d.Consumer, d.Data)) == 1 && d.Data == 1 {
					return errors.New("not yet")
				}
				return nil
			}))
		}
		p.Handle(handle(fixture.Tick.Subscriber("search", mesh.FromOldest)), handle(fixture.Tick.Subscriber("index", mesh.FromOldest)))
		meshtest.Await(t, "the subscribers", func() bool { return scan[int](t, p.Env, `select count(*) from mesh.topic_subscriber`) == 2 })
		const write = `select mesh.debounce($1::text::interval, c, 'clock.ticked', 'clock', '1', $2::text) from unnest(array['search', '']) c`
		p.Part(t)
		exec(t, p.Env, write, "1 ms", "1")
		p.AwaitCount(outbox.StatusDispatched, 4)
		p.stopRelay()
		p.FailOver(t)
		exec(t, p.Env, write, "24 h", "2")
		p.Relay(outbox.RelayConfig{})
		meshtest.Await(t, "the new payloads", func() bool { return ran.Count("search2") >= 2 && ran.Count("index2") >= 1 })
		p.want(t, stillDebounced, 98)
		if !p.log.Has(lossWarning) {
			t.Error("the loss was not logged")
		}
	})
}

// The lease survives, and no row is unsettled. Only the message shows that a commit is gone.
func TestLostRowOfASentEventIsNoticed(t *testing.T) {
	eachServer(t, func(t *testing.T, p *loggedPair) {
		id := p.AwaitStatus(p.Write(meshtest.Event("flow-order"))[0].Row.ID, outbox.StatusDispatched).ID
		p.stopRelay()
		exec(t, p.Env, `delete from mesh.outbox where id = $1`, id)
		p.switchOver(t)
		p.Relay(outbox.RelayConfig{})
		p.awaitRelay(t)
		p.want(t, flowReports, 1)
		if !p.log.Has(lossWarning) {
			t.Error("the loss was not logged")
		}
	})
}

func TestCheckpointKeepsItsStoredFields(t *testing.T) {
	eachServer(t, func(t *testing.T, p *loggedPair) {
		var stored struct {
			Database struct {
				Timeline, WAL string
				Lease         time.Time
			}
			Home   string
			Epoch  int64
			Unsure map[string]uint64
			Stream time.Time
		}
		p.checkpoint(t, &stored)
		const valid = `select $1::text::pg_lsn is not null and $2::text = mesh.home() and $3::bigint = lease_epoch and $4::timestamptz <= lease_until from mesh.meta`
		if stored.Database.Timeline == "" || stored.Stream.IsZero() || !scan[bool](t, p.Env, valid, stored.Database.WAL, stored.Home, stored.Epoch, stored.Database.Lease) {
			t.Errorf("got the checkpoint %+v", stored)
		}
	})
}

//test:slow
func TestRestartWithoutWALFunctionsRepeatsNoSettledEvent(t *testing.T) {
	t.Parallel()
	r := fixture.NewRestorable(t)
	exec(t, r.Env, pgtest.RefuseWALFunctions)
	r.Handle(fixture.PlainHandler("mail"))
	r.Relay(outbox.RelayConfig{})
	r.AwaitStatus(r.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusDispatched)
	r.Server.KillAndStart(t)
	r.Pool.Reset()
	r.AwaitStatus(r.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusDispatched)
	if n := scan[int](t, r.Env, `select count(*) from mesh.outbox where generation > 0`); n != 0 {
		t.Errorf("%d events were delivered again", n)
	}
}
