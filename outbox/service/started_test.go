//go:build full

package service_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/mesh"
	"jetmesh/outbox/service"
)

func TestWaitStartedReturnsOnceTheSubscriptionsExist(t *testing.T) {
	t.Parallel()
	env, roles := withRoles(t)
	ignore := func(context.Context, mesh.Delivery[int]) error { return nil }
	topic := mesh.Topic[int]{Type: "order.placed"}
	start := func(subs ...mesh.Subscription) *service.Service {
		s, err := service.New(service.Config{NATSURL: roles.NATSURL, Subscriptions: subs, Logger: env.Log})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	s := start(mesh.Handle(topic.Subscriber("loyalty", mesh.FromNow), ignore), mesh.Handle(topic.For("mail"), ignore))
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.WaitStarted(ended); !errors.Is(err, context.Canceled) {
		t.Errorf("before Run, WaitStarted() = %v, want the context's error", err)
	}
	env.Run("the service", s.Run)
	if err := s.WaitStarted(t.Context()); err != nil {
		t.Fatal(err)
	}
	m := env.NewMesh()
	durables, err := engine.Of(m).Registry.Durables(t.Context())
	registered, err2 := subscribers.Open(m.JetStream(), m.Names).All(t.Context())
	if err != nil || err2 != nil || len(durables) != 2 || len(registered) != 1 {
		t.Errorf("there are %d durables and %d subscribers (%v, %v), want 2 and 1", len(durables), len(registered), err, err2)
	}

	// Only NATS can tell that the consumer has an owner.
	second := mesh.Handle(topic.For("mail"), ignore)
	second.Name = "second-owner"
	refused, ran := start(second), make(chan error, 1)
	go func() { ran <- refused.Run(t.Context()) }()
	if err, runErr := refused.WaitStarted(t.Context()), <-ran; runErr == nil || !errors.Is(err, runErr) || !strings.Contains(err.Error(), "have not started") {
		t.Errorf("WaitStarted() = %v, want the error of Run, %v", err, runErr)
	}
}
