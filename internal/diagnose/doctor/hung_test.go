//go:build full

package doctor_test

import (
	"context"
	"testing"
	"time"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
)

func TestProcessWhoseHungHandlerHoldsTheLimitIsNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()
	hanging, release := context.WithCancel(t.Context())
	defer release()
	sub := mesh.Handle(mesh.RawRoute("partner", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { <-hanging.Done(); return nil })
	sub.Limit.Concurrency = 1
	sub.Timeout = 50 * time.Millisecond
	p.Mesh.Instance = "shop-7"
	p.Handle(sub)
	id := p.Write(meshtest.Event("partner"))[0].Row.ID
	const check = "subscription.hung partner"
	_, by := examineUntil(t, p.cfg, "the hung handler", func(by map[string]doctor.Finding) bool { return by[check].Level != "" })
	expect(t, by, check, doctor.Error, "process shop-7")
	expect(t, by, check, doctor.Error, id)
	release()
	examineUntil(t, p.cfg, "the handler's return", func(by map[string]doctor.Finding) bool { return by[check].Level == "" })
}

func TestPauseThatHoldsEventsIsNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	p.serve()
	m, _ := p.Handle(mesh.Handle(mesh.RawRoute("partner", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	meshtest.Await(t, "the pause", func() bool {
		_, err := engine.Of(m).Registry.PauseSubscription(t.Context(), "partner", time.Now().Add(time.Hour), "")
		return err == nil
	})
	p.Write(meshtest.Event("partner"))
	const check = "subscription.lag partner"
	_, by := examineUntil(t, p.cfg, "the event to wait", func(by map[string]doctor.Finding) bool {
		return by[check].Facts["pending"] == 1.0 && by[check].Facts["served"] == true
	})
	expect(t, by, check, doctor.Warning, "paused until")
}
