//go:build full && unix

package bus

import (
	"context"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/mesh"
)

// A server that dies, or hangs, owes answers for ever. The client leaves it at that for an ordered consumer.
func TestRequestsWithoutDeadlineEnd(t *testing.T) {
	t.Parallel()
	server := natstest.Child(t)
	nc, err := natsconn.Connect(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	m, err := mesh.New(nc, mesh.Config{Logger: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	b := New(m)
	s, err := b.JS.CreateStream(t.Context(), jetstream.StreamConfig{Name: "LIST"})
	if err != nil {
		t.Fatal(err)
	}
	ordered, err := s.OrderedConsumer(t.Context(), jetstream.OrderedConsumerConfig{})
	if err != nil {
		t.Fatal(err)
	}
	if err := server.Pause(); err != nil {
		t.Fatal(err)
	}
	ended := map[string]chan error{}
	for name, ask := range map[string]func(context.Context) error{
		"an ordered consumer": func(ctx context.Context) error { _, err := ordered.Info(ctx); return err },
		"a bare request": func(ctx context.Context) error {
			_, err := b.JS.Request(ctx, jetstream.DefaultAPIPrefix+"INFO", nil)
			return err
		},
	} {
		answer := make(chan error, 1)
		ended[name] = answer
		go func() { answer <- ask(t.Context()) }()
	}
	for name, answer := range ended {
		if err := <-answer; err == nil {
			t.Errorf("%s: a paused server answers", name)
		}
	}
}
