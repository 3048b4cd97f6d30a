//go:build full

package sagatest_test

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox/outboxtest"
	"jetmesh/saga"
	"jetmesh/saga/sagatest"
)

func TestDefaultsComeFromTheEnv(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{Defaults: mesh.Defaults{Tenant: "org"}})
	for name, c := range map[string]struct {
		own    mesh.Defaults
		tenant string
	}{"inherited": {mesh.Defaults{}, "acme"}, "own": {mesh.Defaults{Tenant: "shop"}, ""}} {
		sagas := sagatest.New(t, env, saga.Config{Defaults: c.own, Actions: saga.Actions{saga.Action[*sale, charge, int]{
			Code: "charge", Retry: saga.Retry{Tries: 1},
			Forward: func(context.Context, saga.Key, *sale, charge) (int, error) { return 1, nil },
			Compensate: func(ctx context.Context, _ saga.Key, _ charge, _ *int) error {
				return errors.New("closed:" + mesh.Header(ctx, "org"))
			},
		}}})
		err := saga.Execute(mesh.WithHeader(t.Context(), "org", "acme"), sagas.Executor, saga.Work[*sale]{
			Name: name, Aggregate: &sale{},
			Logic: func(_ context.Context, s *sale) error { s.Require(charge{900}); return nil },
			Save:  func(context.Context, pgx.Tx, *sale) error { return errors.New("sold out") },
		})
		if err == nil {
			t.Fatal("want a failure that leaves a charge")
		}
		sagas.Settle()
		if got := sagas.Require(name, saga.OutcomeDead).StepList[0].Error; got != "closed:"+c.tenant {
			t.Errorf("%s: the last undo failed with %q, want it to get the tenant %q", name, got, c.tenant)
		}
	}
}
