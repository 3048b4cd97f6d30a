//go:build full

package relay_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/outbox/relay"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func reconnect(t *testing.T, nc *nats.Conn) {
	t.Helper()
	before := nc.Stats().Reconnects
	if err := nc.ForceReconnect(); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the reconnect", func() bool { return nc.Stats().Reconnects > before && nc.IsConnected() })
}

func TestSessionOnACluster(t *testing.T) {
	cluster := natstest.Cluster(t)
	nc, err := mesh.Connect(cluster.URL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	e := meshtest.OnCluster(t, pgtest.Pool(t, meshtest.Migrate), nc)
	m, _ := e.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	active, _ := e.Relay(outbox.RelayConfig{})
	publish := func() (id string) {
		id = e.Write(meshtest.Event("orders"))[0].Row.ID
		e.AwaitStatus(id, outbox.StatusDispatched)
		return id
	}
	epoch := func() (n int64) {
		if err := e.Pool.QueryRow(t.Context(), `select lease_epoch from mesh.meta`).Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	publish()
	// On a slow machine a reconnect may take too long, so one success is enough.
	meshtest.Await(t, "a session to outlive a reconnect", func() bool {
		before := epoch()
		reconnect(t, nc)
		publish()
		return active.Stats().Active && epoch() == before
	})

	last := publish()
	lookUp := func() (info jetstream.StreamInfo) {
		meshtest.Await(t, "the stream to answer", func() bool {
			stream, err := js.Stream(t.Context(), "MESH_EVENTS")
			if err == nil {
				info = *stream.CachedInfo()
			}
			return err == nil && info.Cluster.Leader != ""
		})
		return info
	}
	now := lookUp()
	cases := []struct {
		name   string
		before func(*jetstream.StreamInfo) // changes the stream as it was at the session's start
		during func(*relay.FailoverWatch)
		want   string // part of the error; "" to resume
	}{
		{name: "nothing was published"},
		{name: "the last publish is there", before: func(s *jetstream.StreamInfo) { s.State.LastSeq = 0 }, during: func(w *relay.FailoverWatch) { w.Stored(now.State.LastSeq, last) }},
		{name: "the last publish is gone", during: func(w *relay.FailoverWatch) { w.Stored(now.State.LastSeq+100, last) }, want: "lost its latest"},
		{name: "another event has its sequence", before: func(s *jetstream.StreamInfo) { s.State.LastSeq = 0 }, during: func(w *relay.FailoverWatch) { w.Stored(now.State.LastSeq, "other") }, want: "lost its latest"},
		{name: "another message is the last one", before: func(s *jetstream.StreamInfo) { s.State.LastTime = time.Unix(1, 0) }, want: "lost its latest"},
		{name: "the stream is new", before: func(s *jetstream.StreamInfo) { s.Created = time.Unix(1, 0) }, want: "recreated"},
		{name: "the outage was long", during: func(w *relay.FailoverWatch) { w.SetMaxOutage(0) }, want: "away for more than"},
		{name: "the stream has one replica", before: func(s *jetstream.StreamInfo) { s.Config.Replicas = 1 }, want: relay.ErrReconnected.Error()},
	}
	watches := make([]*relay.FailoverWatch, len(cases))
	for i, c := range cases {
		began := now
		if c.before != nil {
			c.before(&began)
		}
		watches[i] = relay.NewFailoverWatch(t.Context(), js, nc.Stats().Reconnects, &began)
		watches[i].SetMaxOutage(time.Hour)
		if c.during != nil {
			c.during(watches[i])
		}
	}
	reconnect(t, nc)
	for i, c := range cases {
		err := watches[i].Resume()
		if c.want == "" && (err != nil || watches[i].Reconnected()) {
			t.Errorf("%s: got %v, want the session to resume", c.name, err)
		}
		if c.want != "" && (!errors.Is(err, relay.ErrReconnected) || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %v, want an error with %q", c.name, err, c.want)
		}
	}

	now = lookUp()
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	var noticed atomic.Bool
	watch := relay.NewFailoverWatch(ctx, js, nc.Stats().Reconnects, &now)
	running.Go(func() { watch.Run(ctx, func() time.Duration { return time.Second }, func() { noticed.Store(true) }) })
	for _, node := range cluster.All {
		if node.Name != now.Cluster.Leader {
			cluster.LeadStream("MESH_EVENTS", node)
			break
		}
	}
	meshtest.Await(t, "the new leader to be noticed", noticed.Load)

	var durable jetstream.Consumer
	subject := m.Names.OutcomeSubject("other")
	meshtest.Await(t, "an outcome and its durable", func() bool {
		_, err := js.Publish(t.Context(), subject, nil)
		if err == nil {
			durable, err = js.CreateOrUpdateConsumer(t.Context(), m.Names.OutcomesStream(), jetstream.ConsumerConfig{Durable: "other", FilterSubject: subject, AckWait: time.Hour})
		}
		return err == nil && durable.CachedInfo().Cluster != nil && len(durable.CachedInfo().Cluster.Replicas) > 0
	})
	pullFailed := make(chan struct{}, 1)
	running.Go(func() { relay.RecallOutcomes(ctx, engine.Of(m).Bus, durable.CachedInfo(), pullFailed) })
	meshtest.Await(t, "an unacked outcome to be redelivered", func() bool {
		select {
		case pullFailed <- struct{}{}:
		default:
		}
		msg, err := durable.Next(jetstream.FetchMaxWait(time.Second))
		if err != nil {
			return false
		}
		meta, err := msg.Metadata()
		return err == nil && meta.NumDelivered > 1
	})
}
