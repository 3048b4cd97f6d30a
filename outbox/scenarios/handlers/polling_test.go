//go:build full

package handlers

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// poll runs a job that postpones its event, and fails every fifth call, or always once down is set.
func poll(t *testing.T, ordered bool, down *atomic.Bool) (*meshtest.Env, *mesh.Mesh) {
	env := meshtest.On(t, faketime.Pool(t), faketime.NATS(t, natsd.Config{}).Conn())
	var calls atomic.Int64
	sub := mesh.Handle(mesh.RawRoute("export", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		if calls.Add(1)%5 == 0 || down.Load() {
			return mesh.RetryAfter(5*time.Second, errPartnerDown)
		}
		return mesh.Postpone(5*time.Second, errors.New("not finished yet"))
	})
	sub.MaxAttempts = 3
	sub.RetryFor = 2 * time.Minute
	sub.Unordered = !ordered
	m, _ := env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	env.Write(meshtest.Event("export"))
	return env, m
}

func TestScatteredFailuresOfAPollingJobDoNotAddUp(t *testing.T) {
	for name, ordered := range map[string]bool{"unordered": false, "ordered": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
				var down atomic.Bool
				env, m := poll(t, ordered, &down)
				for range 30 {
					time.Sleep(7 * time.Second)
					if h := healthByName(t, env, m)["export"]; h.Level == subhealth.Attention {
						t.Fatalf("the job needs attention: %+v", h)
					}
				}
				down.Store(true)
				time.Sleep(100 * time.Second)
				if h := healthByName(t, env, m)["export"]; h.Exhausted > 0 || h.Level != subhealth.Attention {
					t.Errorf("within RetryFor of an outage, want an alarm and no exhausted event; got %+v", h)
				}
				time.Sleep(time.Minute)
				if h := healthByName(t, env, m)["export"]; h.Exhausted != 1 {
					t.Errorf("after RetryFor, want an exhausted event; got %+v", h)
				}
			})
		})
	}
}
