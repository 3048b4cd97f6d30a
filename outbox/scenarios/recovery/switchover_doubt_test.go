//go:build full

package recovery

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestRetryThatSucceedsAfterASwitchoverRunsOnce(t *testing.T) {
	eachServer(t, func(t *testing.T, p *loggedPair) {
		var upFrom atomic.Pointer[time.Time]
		var mails atomic.Int32
		mail := mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
			from := upFrom.Load()
			if from == nil || time.Now().Before(*from) {
				return errors.New("later")
			}
			mails.Add(1)
			return nil
		})
		mail.Backoff = mesh.Backoff{Base: time.Second, Cap: time.Second}
		p.Handle(mail)
		event := meshtest.Event("mail")
		event.MaxRetries = 100
		id := p.AwaitStatus(p.Write(event)[0].Row.ID, outbox.StatusFailed).ID
		p.switchOver(t)
		p.awaitRelay(t)
		upFrom.Store(new(time.Now().Add(3 * time.Second))) // beyond the allowance for clocks
		p.AwaitStatus(id, outbox.StatusDispatched)
		if p.log.Has(nothingInFlight) || mails.Load() != 1 {
			t.Errorf("%d mails were sent, want 1 after a recovery", mails.Load())
		}
	})
}

// The standby lacks an event and the lease after it. That lease's process gets the same epoch again, and is killed.
func TestEpochThatWasGivenOutTwiceIsNoProof(t *testing.T) {
	eachServer(t, func(t *testing.T, p *loggedPair) {
		m := p.NewMesh()
		run := func() (stop func()) {
			r, err := outbox.NewRelay(p.Pool, m, outbox.RelayConfig{Logger: p.Log})
			requireNoError(t, err)
			return p.Run("relay", r.Run)
		}
		p.Part(t)
		p.AwaitStatus(p.Write(meshtest.Event("flow-order"))[0].Row.ID, outbox.StatusDispatched)
		p.awaitQuiet(t)
		p.stopRelay()
		stop := run()
		var stored struct {
			Holder string
			Epoch  int64
		}
		meshtest.Await(t, "the checkpoint", func() bool {
			p.checkpoint(t, &stored)
			return stored.Holder == m.Instance()
		})
		stop()
		p.switchOver(t)

		obstacle, err := p.Pool.Begin(t.Context())
		requireNoError(t, err)
		defer obstacle.Rollback(t.Context())
		_, err = obstacle.Exec(t.Context(), `lock mesh.outbox`)
		requireNoError(t, err)
		stop = run()
		var holder string
		var until time.Time
		meshtest.Await(t, "the same epoch", func() bool {
			return p.Pool.QueryRow(t.Context(), `select lease_holder, lease_until from mesh.meta where lease_epoch = $1`, stored.Epoch).Scan(&holder, &until) == nil
		})
		stop()
		requireNoError(t, obstacle.Rollback(t.Context()))
		exec(t, p.Env, `update mesh.meta set lease_holder = $1, lease_until = $2`, holder, until)

		p.Relay(outbox.RelayConfig{})
		p.awaitRelay(t)
		if !p.log.Has(lossWarning) {
			t.Error("the loss was not noticed")
		}
	})
}

// The stream holds a success of an unowned event, and the standby may lack its commit.
func TestSuccessOfAnUnownedEventIsDoubtedAfterASwitchover(t *testing.T) {
	eachServer(t, func(t *testing.T, p *loggedPair) {
		p.Handle(mesh.Tap("audit", fixture.PlainHandler("mail")))
		row := p.AwaitStatus(p.Write(meshtest.Event("mail"))[0].Row.ID, outbox.StatusDispatched)
		p.stopRelay()
		seq := storeUnownedMessage(t, p.Env, row.ID)
		exec(t, p.Env, `update mesh.outbox set stream_seq = $2 where id = $1`, row.ID, seq)
		var mails atomic.Int32
		p.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
			mails.Add(1)
			return nil
		}))
		fixture.AwaitAcked(t, p.Env, "mail", seq)
		fixture.Settle(t, p.Env, "old", wire.Outcome{EventID: row.ID, Attempt: 1, StreamSeq: seq})
		p.switchOver(t)
		p.Relay(outbox.RelayConfig{})
		p.awaitRelay(t)
		if p.log.Has(nothingInFlight) {
			t.Fatal("the relay has skipped the recovery")
		}
		meshtest.Await(t, "the event to be handled again", func() bool { return mails.Load() > 0 })
	})
}

// One debounced event was sent in a lost commit and is unacked. More messages follow it than the relay has time to read.
func TestDebouncedEventsKeepWaitingInABusyMesh(t *testing.T) {
	eachServer(t, func(t *testing.T, p *loggedPair) {
		fixture.Own(t, p.Env, "search")
		p.Part(t)
		exec(t, p.Env, `update mesh.scheduled set not_before = now() where aggregate_id = '1'`)
		p.AwaitCount(outbox.StatusDispatching, 1)
		p.stopRelay()
		js := fixture.RelayJetStream(t, p.NC)
		for range 150 {
			for range 1000 {
				requireNoError(t, p.NC.Publish("mesh.events.other.happened", nil))
			}
			_, err := js.Publish("mesh.events.other.happened", nil)
			requireNoError(t, err)
		}
		p.switchOver(t)
		p.Relay(outbox.RelayConfig{})
		p.awaitRelay(t)
		p.want(t, stillDebounced, 99)
	})
}

func TestRefillBeforeASwitchoverIsNoLoss(t *testing.T) {
	eachServer(t, func(t *testing.T, p *loggedPair) {
		done, err := fixture.Operator(p.Env, p.NewMesh()).Refill(t.Context(), "flow-order", "flow-order", time.Time{}, time.Now().Add(time.Hour), operator.RefillOptions{})
		if err != nil || done.Published != 1 {
			t.Fatalf("the refill returned %+v, %v", done, err)
		}
		p.stopRelay()
		p.switchOver(t)
		p.Relay(outbox.RelayConfig{})
		p.awaitRelay(t)
		p.want(t, stillDebounced, 100)
		if p.log.Has(lossWarning) {
			t.Error("the relay has warned of a loss")
		}
	})
}

// NATS stores the first checkpoint after the switchover, but the relay does not learn that, and starts a new session.
func TestUnconfirmedCheckpointAfterASwitchoverIsNoLoss(t *testing.T) {
	eachServer(t, func(t *testing.T, p *loggedPair) {
		p.awaitQuiet(t)
		p.killRelay(t)
		p.switchOver(t)
		server := &garblingServer{InProcessConnProvider: p.NC.Opts.InProcessServer}
		nc, err := nats.Connect("", nats.InProcessServer(server))
		requireNoError(t, err)
		t.Cleanup(nc.Close)
		p.NC = nc
		p.Relay(outbox.RelayConfig{})
		meshtest.Await(t, "the answer to the checkpoint", server.garbled.Load)
		p.awaitRelay(t)
		p.want(t, flowReports, 0)
		if p.log.Has(lossWarning) {
			t.Error("the relay has warned of a loss")
		}
	})
}

// With the previous lease in the checkpoint, a second restore of the same backup could go unnoticed.
func TestCheckpointAfterARecoveryNamesTheNewLease(t *testing.T) {
	eachServer(t, func(t *testing.T, p *loggedPair) {
		p.killRelay(t)
		p.switchOver(t)
		previous := scan[time.Time](t, p.Env, `select lease_until from mesh.meta`)
		p.Relay(outbox.RelayConfig{})
		p.awaitRelay(t)
		var stored struct{ Database struct{ Lease time.Time } }
		p.checkpoint(t, &stored)
		if !stored.Database.Lease.After(previous) {
			t.Errorf("the checkpoint's lease ends at %v, want after %v", stored.Database.Lease, previous)
		}
	})
}

// A garblingServer makes the first answer to a relay's checkpoint unreadable.
type garblingServer struct {
	nats.InProcessConnProvider
	garbled atomic.Bool
}

func (s *garblingServer) InProcessConn() (net.Conn, error) {
	conn, err := s.InProcessConnProvider.InProcessConn()
	if err != nil {
		return nil, err
	}
	return garblingConn{conn, s}, nil
}

type garblingConn struct {
	net.Conn
	server *garblingServer
}

func (c garblingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	answer := []byte(`{"type":"io.nats.jetstream.api.v1.consumer_create_response","stream_name":"MESH_OUTCOMES"`)
	if at := bytes.Index(p[:n], answer); at >= 0 && !c.server.garbled.Swap(true) {
		p[at] = '?'
	}
	return n, err
}
