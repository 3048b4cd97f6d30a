//go:build full

package main

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/testkit/meshtest"
	"jetmesh/internal/testkit/natstest"
	"jetmesh/internal/testkit/pgtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestCommandsGiveOneVerdictOnASubscriber(t *testing.T) {
	t.Parallel()
	server, nc := natstest.Start(t)
	o := operatedOn(t, meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc))
	topic := mesh.Topic[int]{Type: "order.placed", AggregateType: "order"}
	_, stopRelay := o.Relay(outbox.RelayConfig{})
	start := func() (stop func()) {
		_, stop = o.Handle(outbox.Subscribe(o.Pool, "loyalty", topic, mesh.FromOldest, func(_ context.Context, _ pgx.Tx, d mesh.Delivery[int]) error {
			if d.Data < 0 {
				return mesh.Permanent(errors.New("a negative amount"))
			}
			return nil
		}))
		return stop
	}
	publish := func(amount int) {
		t.Helper()
		if err := outbox.InTx(t.Context(), o.Pool, func(tx pgx.Tx) error {
			_, err := outbox.New(nil).Publish(t.Context(), tx, topic.New("O-1", amount))
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	direct := " --nats-url " + server.URL()
	agree := func(state string) {
		t.Helper()
		outputs := map[string]string{}
		for _, line := range []string{"subs ls", "subs ls" + direct, "topics ls" + direct, "subs ls --health", "subs ls --health" + direct} {
			meshtest.Await(t, line+" to say "+state, func() bool {
				_, outputs[line], _ = runCommand(t, strings.Fields(line)...)
				return regexp.MustCompile(`(?m)loyalty .* ` + state + `$`).MatchString(outputs[line])
			})
		}
		meshtest.Await(t, "the same JSON from NATS and from the API", func() bool {
			return o.expect(exitOK, state, "", "subs ls --health -o json") == o.expect(exitOK, state, "", "subs ls --health -o json"+direct)
		})
	}
	stop := start()
	agree("healthy")
	stop()
	publish(1)
	agree("no-process")
	o.await(`"oldestAt"`, "subs ls --health -o json")
	o.expect(exitOK, "live   no-process", "", "topics ls"+direct) // the released column keeps its value
	o.await("! No process is running loyalty", "overview")
	stop = start()
	agree("healthy")
	stopRelay()
	agree("no-relay")
	o.Relay(outbox.RelayConfig{})
	publish(-1)
	agree("failing")
	stop()
	publish(2)
	o.await("! No process is running loyalty", "overview")
	if out := o.expect(exitOK, "is failing", "", "overview"); strings.Index(out, "No process") > strings.Index(out, "is failing") {
		t.Errorf("a stopped service ranks below an old failure:\n%s", out)
	}
}
