//go:build full

package doctor_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestEventWithoutProgressIsNamed(t *testing.T) {
	t.Parallel()
	p := newPatient(t)
	release := make(chan struct{})
	handle := func(_ context.Context, d mesh.Delivery[[]byte]) error {
		switch d.AggregateID {
		case "hangs":
			<-release
		case "fails":
			return mesh.RetryAfter(10*time.Minute, errors.New("later"))
		}
		return nil
	}
	p.Handle(mesh.Handle(mesh.RawRoute("hung", mesh.AnyType), handle), mesh.Handle(mesh.RawRoute("moving", mesh.AnyType), handle), mesh.Handle(mesh.RawRoute("retrying", mesh.AnyType), handle))
	defer close(release)
	stop := p.serve()
	write := func(consumer, aggregate, status string) string {
		e := meshtest.Event(consumer)
		e.AggregateID = aggregate
		return p.AwaitStatus(p.Write(e)[0].Row.ID, status).ID
	}
	write("hung", "ok", outbox.StatusDispatched)
	hung := write("hung", "hangs", outbox.StatusDispatching)
	later := write("hung", "ok", outbox.StatusDispatched)
	ahead := write("moving", "ok", outbox.StatusDispatched)
	write("moving", "hangs", outbox.StatusDispatching)
	retry := write("retrying", "fails", outbox.StatusFailed)
	stop()
	// The relay's sweep would take up to 30 s.
	p.exec(`update mesh.outbox set tracked_status = status where status = 'dispatching'`)
	cfg := doctor.Config{DatabaseURL: p.cfg.DatabaseURL, Timeout: p.cfg.Timeout}

	// Later events that succeed are no progress of the hung one. A backlog moves if the event ahead was settled just now.
	p.exec(fmt.Sprintf(`update mesh.outbox set updated_at = case when id in ('%s', '%s') then now() else now() - interval '2 hours' end`, later, ahead))
	_, by := examine(t, cfg)
	expect(t, by, "outbox.stalled hung", doctor.Warning, "event "+hung+" has made no progress for 2h")
	for _, consumer := range []string{"moving", "retrying"} {
		if f, named := by["outbox.stalled "+consumer]; named {
			t.Errorf("got %+v, want no finding for %s, which is not stalled", f, consumer)
		}
	}

	p.exec(`update mesh.outbox set next_retry_at = now() - interval '1 hour' where consumer = 'retrying'`)
	_, by = examine(t, cfg)
	expect(t, by, "outbox.stalled retrying", doctor.Warning, "the retry of event "+retry+" has been due for 1h")
}
