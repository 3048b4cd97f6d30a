//go:build full

package handlers

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestOnlyReplaysAndRefillsLackPublishedAt(t *testing.T) {
	faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
		env := meshtest.New(t)
		env.Relay(outbox.RelayConfig{})
		op := operator.Operator{DB: env.Pool, Mesh: env.NewMesh()}
		busy := errors.New("the mail server is busy")
		for _, test := range []struct {
			name, fairBy string
			retryFor     time.Duration
			maxAttempts  int
			failure      error
		}{
			{name: "plain", failure: busy},
			{name: "fair", fairBy: "tenant", failure: busy},
			{name: "overtime", retryFor: time.Hour, maxAttempts: 1, failure: busy},
			{name: "postponed", failure: mesh.Postpone(5*time.Second, busy)},
		} {
			var runs atomic.Int32 // three for the first delivery, three for the replay, and one for the refill
			sub := mesh.Handle(mesh.RawRoute(test.name, mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
				run := runs.Add(1)
				if d.PublishedAt().IsZero() != (run > 3) || d.Redelivered != (run > 1) {
					t.Errorf("%s, run %d: PublishedAt is %v, and Redelivered is %v", test.name, run, d.PublishedAt(), d.Redelivered)
				}
				switch run {
				case 3:
					return mesh.Permanent(busy)
				case 6, 7:
					return nil
				}
				return test.failure
			})
			sub.FairBy = test.fairBy
			sub.RetryFor = test.retryFor
			sub.MaxAttempts = test.maxAttempts
			sub.Backoff = mesh.Backoff{Base: time.Second, Cap: time.Second}
			env.Handle(sub)
			id := env.Write(meshtest.Event(test.name))[0].Row.ID
			meshtest.Await(t, test.name+" to be exhausted", func() bool {
				row, _ := env.Row(id)
				return row.Status == outbox.StatusFailed && row.NextRetryAt == nil
			})
			if _, err := op.Replay(t.Context(), id, operator.Action{By: "ann", ResetRetries: true}); err != nil {
				t.Fatal(err)
			}
			env.AwaitStatus(id, outbox.StatusDispatched)
			if _, err := op.Refill(t.Context(), test.name, test.name, time.Now().Add(-time.Hour), time.Now().Add(time.Second), operator.RefillOptions{}); err != nil {
				t.Fatal(err)
			}
			meshtest.Await(t, "the refill of "+test.name, func() bool { return runs.Load() >= 7 })
		}
	})
}
