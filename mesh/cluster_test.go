//go:build full

package mesh_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/ledger"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/mesh"
)

var smallCluster = mesh.Topology{Replicas: 3, MaxBytes: 64 << 20, MaxDeadBytes: 16 << 20, MaxLedger: 16 << 20}

func TestReplicasOnASingleServerAreRefusedWithAdvice(t *testing.T) {
	t.Parallel()
	err := engine.Of(natsMesh(t, natsd.Config{})).Topology.ApplyTopology(t.Context(), mesh.Topology{Replicas: 3})
	if err == nil || !strings.Contains(err.Error(), "3 replicas need a cluster of three servers") || !strings.Contains(err.Error(), "set replicas to 1") {
		t.Errorf("got %v, want an error that asks for three servers or one replica", err)
	}
}

func TestOnACluster(t *testing.T) {
	t.Parallel()
	cluster := natstest.Cluster(t)
	connect := func(opts ...nats.Option) (*nats.Conn, error) {
		return mesh.Connect(cluster.URL(), append(opts, nats.ReconnectWait(50*time.Millisecond))...)
	}
	meshOf := func(t *testing.T) *mesh.Mesh {
		t.Helper()
		nc, err := connect()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(nc.Close)
		m, err := mesh.New(nc, mesh.Config{Logger: testLog})
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	restart := func(t *testing.T, n *natstest.Node) {
		t.Helper()
		if err := n.Restart(t.Context()); err != nil {
			t.Fatal(err)
		}
	}

	if !t.Run("streams are created once the cluster has formed", func(t *testing.T) {
		m, hasty := meshOf(t), meshOf(t)
		n1, n2 := cluster.All[0], cluster.All[1]
		n1.Kill()
		n2.Kill()
		await(t, "both to be connected", func() bool { return m.Conn().IsConnected() && hasty.Conn().IsConnected() })
		// A leader that is left alone notices after a while.
		await(t, "the third to say that it is alone", func() bool {
			brief, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			err := engine.Of(hasty).Topology.ApplyTopology(brief, smallCluster)
			if err == nil {
				t.Fatal("streams were made on one server of three")
			}
			return strings.Contains(err.Error(), "the cluster has no leader")
		})
		patient := make(chan error, 1)
		go func() { patient <- engine.Of(m).Topology.ApplyTopology(t.Context(), smallCluster) }()
		restart(t, n1)
		restart(t, n2)
		if err := <-patient; err != nil {
			t.Fatal(err)
		}
		cluster.AwaitCurrent()
		if err := engine.Of(m).Topology.VerifyTopology(t.Context(), smallCluster); err != nil {
			t.Error(err)
		}
		for name, c := range streamConfigs(t, m) {
			if c.Replicas != 3 {
				t.Errorf("%s has %d replicas", name, c.Replicas)
			}
		}
	}) {
		return
	}
	t.Run("streams that are too large are refused with advice", func(t *testing.T) {
		m := meshOf(t)
		// A stream that is electing its leader is deleted without an answer.
		await(t, "the stream to be deleted", func() bool {
			err := m.JetStream().DeleteStream(t.Context(), m.Names.DeadStream())
			return err == nil || errors.Is(err, jetstream.ErrStreamNotFound)
		})
		err := engine.Of(m).Topology.ApplyTopology(t.Context(), mesh.Topology{Replicas: 3, MaxDeadBytes: 1 << 40})
		if got := differing(err); len(got) != 1 || !strings.Contains(got["?"], "raise max_file_store") {
			t.Errorf("got %v, want one error that says to raise max_file_store", err)
		}
	})
	e := on(t, smallCluster, connect)
	meta := cluster.MetaLeader()
	killed := cluster.All[slices.IndexFunc(cluster.All, func(n *natstest.Node) bool { return n != meta })]

	t.Run("a lost leader is noticed within two seconds", func(t *testing.T) {
		if got := e.requests(mesh.Handle(mesh.RawRoute("beats", mesh.AnyType), nothing))["own_beats"]; got != [2]time.Duration{5 * time.Second, time.Second} {
			t.Errorf("pull request timings = %v, want [5s 1s]", got)
		}
		e.deleteDurable("own_beats")
	})
	t.Run("of concurrent decisions one wins", func(t *testing.T) {
		const many = 16
		m := meshOf(t)
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		id := uuid.NewString()
		revision := uint64(0)
		for round := range 8 {
			errs := make([]error, many)
			var all sync.WaitGroup
			for i := range errs {
				all.Go(func() {
					rec := &meshtype.Record{EventID: id, Subscription: "orders", Consumer: "orders", EventType: ordered, Generation: round + 1, Reason: fmt.Sprint(i), UpdatedAt: time.Now()}
					errs[i] = engine.Of(m).Ledger.Decide(ctx, rec, revision)
				})
			}
			all.Wait()
			won := slices.IndexFunc(errs, func(err error) bool { return err == nil })
			for i, err := range errs {
				if i != won && !errors.Is(err, mesh.ErrConflict) {
					t.Errorf("round %d: %d won and %d ended with %v", round, won, i, err)
				}
			}
			rec, next, err := engine.Of(m).Ledger.Record(ctx, "orders", id)
			if err != nil || rec == nil || rec.Reason != fmt.Sprint(won) || rec.Generation != round+1 {
				t.Fatalf("round %d: record %+v, %v, want that of %d", round, rec, err, won)
			}
			revision = next
		}
	})

	// What a list may lack, because a server that serves it was lost, must not be taken for deleted.
	t.Run("lists are whole or an error while leaders are lost", func(t *testing.T) {
		want := map[string]string{}
		for _, name := range []string{"aa", "mm", "zz"} { // the client's own listing fails in two ways, by their order
			e.bind(mesh.Handle(mesh.RawRoute(name, mesh.AnyType), nothing))
			want[name] = "own_" + name
		}
		const decisions = 1500
		for range decisions {
			subject := "$KV.mesh-failures.orders." + uuid.NewString() + ".open"
			data := fmt.Appendf(nil, `{"subscription":"orders","eventId":%q,"generation":1}`, subject)
			if _, err := e.js.PublishMsgAsync(&nats.Msg{Subject: subject, Data: data}); err != nil {
				t.Fatal(err)
			}
		}
		<-e.js.PublishAsyncComplete()
		m := meshOf(t)
		var all []ledger.Decision
		await(t, "all decisions to be listed", func() bool { // once the cluster has settled
			var err error
			all, err = engine.Of(m).Ledger.OpenDecisions(t.Context())
			return err == nil && len(all) >= decisions
		})
		for _, durable := range []string{"own_mm", "own_zz"} {
			cluster.LeadConsumer("MESH_EVENTS", durable, killed)
		}
		var stop atomic.Bool
		var unanswered, interrupted, whole atomic.Int64
		var looking sync.WaitGroup
		for range 2 {
			m := meshOf(t)
			looking.Go(func() {
				for !stop.Load() {
					owners, err := engine.Of(m).Registry.Owners(t.Context())
					gap := (*meshtype.UnansweredError)(nil)
					switch {
					case err == nil && !maps.Equal(owners, want):
						t.Errorf("owners %v without an error", owners)
					case errors.As(err, &gap):
						unanswered.Add(1)
						for consumer, durable := range want {
							if owners[consumer] != durable && !slices.Contains(gap.Durables, durable) {
								t.Errorf("owners %v, unanswered %v", owners, gap.Durables)
							}
						}
					}
				}
			})
			looking.Go(func() {
				for !stop.Load() {
					switch got, err := engine.Of(m).Ledger.OpenDecisions(t.Context()); {
					case err != nil:
						interrupted.Add(1)
					case len(got) != len(all):
						t.Errorf("%d decisions without an error, want %d", len(got), len(all))
					default:
						whole.Add(1)
					}
				}
			})
		}
		await(t, "some lists", func() bool { return whole.Load() > 3 })
		killed.Kill()
		cluster.ConsumerLeader("MESH_EVENTS", "own_mm")
		cluster.ConsumerLeader("MESH_EVENTS", "own_zz")
		restart(t, killed)
		cluster.AwaitCurrent()
		now := whole.Load()
		await(t, "whole lists again", func() bool {
			owners, err := engine.Of(m).Registry.Owners(t.Context())
			return whole.Load() > now && err == nil && maps.Equal(owners, want)
		})
		stop.Store(true)
		looking.Wait()
		if unanswered.Load() == 0 {
			t.Log("no list lacked anything: the kill was not noticed")
		}
		t.Logf("owners unanswered %d times; decisions interrupted %d times, whole %d times", unanswered.Load(), interrupted.Load(), whole.Load())
	})
}
