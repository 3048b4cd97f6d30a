//go:build full

package sagatest_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga"
	"jetmesh/saga/sagatest"
)

func TestAggregatePublishesOnlyIfItsSagaCommits(t *testing.T) {
	t.Parallel()
	env, sold := outboxtest.New(t, outboxtest.Config{}), mesh.Topic[string]{Type: "sold", AggregateType: "sale"}
	charges := 0
	sagas := sagatest.New(t, env, saga.Config{Service: "shop", Actions: saga.Actions{saga.Action[*sale, charge, int]{
		Code:       "charge",
		Forward:    func(context.Context, saga.Key, *sale, charge) (int, error) { charges++; return 1, nil },
		Compensate: func(context.Context, saga.Key, charge, *int) error { return nil },
	}}})
	env.Handle(mesh.Handle(sold.Subscriber("stats", mesh.FromOldest), func(context.Context, mesh.Delivery[string]) error { return nil }))
	sell := func(data string, saveErr error, more func(*sale)) error {
		return saga.Execute(t.Context(), sagas.Executor, saga.Work[*sale]{
			Aggregate: &sale{},
			Logic: func(_ context.Context, s *sale) error {
				s.Require(charge{900})
				more(s)
				return saga.Publish(&s.AggregateRoot, sold, "S-1", data)
			},
			Save: func(context.Context, pgx.Tx, *sale) error { return saveErr },
		})
	}
	forMail := sold.For("mail").New("S-1", "written")
	unaddressed := sold.New("S-1", "keyed")
	forMail.IdempotencyKey = "k"
	unaddressed.IdempotencyKey = "k"
	otherType := unaddressed
	otherType.Type = "refunded"
	for want, err := range map[string]error{
		"payload takes":   sell(strings.Repeat("x", mesh.DefaultMaxPayload), nil, func(*sale) {}),
		"use Write":       sell("", nil, func(s *sale) { s.RaisePublished(forMail) }),
		"consumer must b": sell("", nil, func(s *sale) { s.Raise(unaddressed) }),
	} {
		if err == nil || !strings.Contains(err.Error(), want) || charges > 0 {
			t.Fatalf("got %v after %d charges, want %q before any", err, charges, want)
		}
	}
	if err := sell("unsaved", errors.New("sold out"), func(*sale) {}); err == nil {
		t.Fatal("a failed Save committed")
	}
	if err := sell("first", nil, func(s *sale) { s.Raise(forMail); s.RaisePublished(unaddressed) }); err != nil {
		t.Fatal(err)
	}
	forMail.IdempotencyKey = ""
	if err := sell("taken", nil, func(s *sale) { s.Raise(forMail); s.RaisePublished(otherType) }); !errors.As(err, new(*outbox.TakenError)) {
		t.Fatalf("got %v, want a TakenError", err)
	}
	sagas.Settle()
	env.RequireEvent(outbox.Filter{Consumer: "mail"})
	for _, e := range env.RequirePublished(2, sold.Type) {
		env.RequireHandled(env.Copy(e.ID, "stats"))
	}
}
