//go:build full

package mesh_test

import (
	"context"
	"errors"
	"testing"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine"
	"jetmesh/mesh"
)

func TestFollowersReturnWhenTheConnectionIsClosed(t *testing.T) {
	t.Parallel()
	m := start(t).mesh(mesh.Config{})
	view, read := engine.NewView(m), make(chan struct{}, 1)
	ended := make(chan error, 2)
	go func() { ended <- view.Run(t.Context()) }()
	go func() {
		ended <- engine.Documents{Mesh: m, Bucket: m.Names.AdminBucket()}.Watch(t.Context(), ">", func() { read <- struct{}{} })
	}()
	await(t, "the view to be fresh", func() bool { return !view.Freshness().Stale })
	receive(t, "the bucket to be read", read)
	m.Conn().Close()
	for range 2 {
		if err := receive(t, "a follower to return", ended); !errors.Is(err, nats.ErrConnectionClosed) {
			t.Errorf("it returned %v", err)
		}
	}
}

func TestAtEndIsCalledAfterAnInvalidSetting(t *testing.T) {
	t.Parallel()
	ended := 0
	valid := engine.AtEnd(orders(func(context.Context, mesh.Delivery[[]byte]) error { return nil }), func() { ended++ })
	invalid := engine.AtEnd(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), nil), func() { ended++ })
	if err := start(t).runError(valid, invalid); ended != 2 {
		t.Errorf("%d of 2 functions were called after: %v", ended, err)
	}
}

// A process that has run must not exit because NATS lost its store while the connection was being replaced.
func TestKeepConnectedWaitsForLostStreams(t *testing.T) {
	t.Parallel()
	e := start(t)
	runs := 0
	err := engine.KeepConnected(t.Context(), func() (*nats.Conn, error) { return e.connect() }, func(ctx context.Context, nc *nats.Conn) error {
		m, err := mesh.New(nc, mesh.Config{Logger: testLog})
		if err != nil {
			return err
		}
		runs++
		switch runs {
		case 1:
			defer nc.Close()
			return e.js.DeleteStream(ctx, e.Names.EventsStream())
		case 2:
			return engine.Of(m).Topology.EnsureTopology(ctx)
		}
		return engine.Of(m).Topology.ApplyTopology(ctx, small)
	})
	if err != nil || runs != 3 {
		t.Errorf("it returned after %d runs: %v", runs, err)
	}
}

// An operator may be creating the lost streams at the same moment, in other sizes.
func TestEnsureTopologyIgnoresSizesWhileItCreatesStreams(t *testing.T) {
	t.Parallel()
	e := start(t)
	if err := e.js.DeleteStream(t.Context(), e.Names.AttemptsStream()); err != nil {
		t.Fatal(err)
	}
	other := small
	other.MaxBytes /= 2
	if err := engine.Of(e.mesh(mesh.Config{Topology: other, CreateStreams: true})).Topology.EnsureTopology(t.Context()); err != nil {
		t.Error(err)
	}
}
