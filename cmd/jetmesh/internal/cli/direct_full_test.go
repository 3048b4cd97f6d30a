//go:build full

package cli

import (
	"context"
	"errors"
	"testing"

	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestEmptiedMetaIsNoticedAndRepaired(t *testing.T) {
	t.Parallel()
	in := newInstallation(t)
	m, source, stop := in.relay()
	id := in.Write(meshtest.Event("orders"))[0].Row.ID
	stop()
	epoch := int64(1)
	exec := func(sql string) {
		if _, err := in.Pool.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	repair := func(sameSource bool, flags ...string) {
		t.Helper()
		exec(`delete from mesh.meta`)
		in.expect(exitOK, "VERSION", append([]string{"migrate", "up"}, flags...)...)
		st, err := operator.DefaultSchema.State(t.Context(), in.Pool)
		if err != nil || (st.Source == source) != sameSource || st.Lease.Epoch <= epoch {
			t.Fatalf("%q: %+v after epoch %d, error %v", flags, st, epoch, err)
		}
		epoch = st.Lease.Epoch
	}

	exec(`delete from mesh.meta`)
	in.expect(exitFailure, "mesh.meta is empty: run `jetmesh migrate up`", "migrate", "validate")
	in.expect(exitFailure, "mesh.meta is empty", "doctor", "--nats-url", "")
	in.expect(exitFailure, "--source ID", "migrate", "up", "--nats-url", "")
	in.expect(exitUsage, "must be a UUID", "migrate", "up", "--source", "orders")
	repair(false, "--source", "new")
	repair(true, "--source", source, "--nats-url", "")

	exec(`update mesh.meta set lease_until = now() + interval '9 s'`)
	var log logtest.Log
	standby, err := outbox.NewRelay(in.Pool, m, outbox.RelayConfig{Logger: zerolog.New(&log)})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- standby.Run(t.Context()) }()
	meshtest.Await(t, "the relay to stand by", func() bool { return log.Has("relay works") })
	exec(`delete from mesh.meta`)
	meshtest.Await(t, "the relay to end", func() bool { return len(ended) > 0 })
	if err := <-ended; !errors.Is(err, operator.ErrMetaEmpty) {
		t.Errorf("the relay ended with %v", err)
	}

	repair(true) // NATS knows the source
	_, _, stop = in.relay()
	in.roles.As(in.Env, mesh.RoleHandler).Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	in.AwaitStatus(id, outbox.StatusDispatched)
	stop()
	exec(`delete from mesh.outbox`)
	repair(false, "--nats-url", "")
}
