//go:build full

package handlers

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestCodecCanAskForARetry(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	box, timeout := outbox.New(env.Pool), errors.New("the key store timed out")
	handlers := map[string]func(string, mesh.Topic[int]) mesh.Subscription{
		"plain": func(name string, topic mesh.Topic[int]) mesh.Subscription {
			return mesh.Handle(topic.For(name), func(context.Context, mesh.Delivery[int]) error { return nil })
		},
		"batch": func(name string, topic mesh.Topic[int]) mesh.Subscription {
			return mesh.HandleBatch(topic.For(name), func(context.Context, mesh.Batch[int]) error { return nil })
		},
		"tx": func(name string, topic mesh.Topic[int]) mesh.Subscription {
			return outbox.Handle(box, topic.For(name), func(context.Context, pgx.Tx, mesh.Delivery[int]) error { return nil })
		},
		"raw": func(name string, topic mesh.Topic[int]) mesh.Subscription {
			return mesh.Handle(mesh.RawRoute(name, topic.Type), func(_ context.Context, d mesh.Delivery[[]byte]) error {
				_, err := topic.Decode(d.Event)
				return err
			})
		},
	}
	cases := []struct {
		name     string
		err      error
		failures int32
		want     string
	}{
		{"retry", mesh.RetryAfter(0, timeout), 1, "dispatched"},
		{"postpone", mesh.Postpone(0, timeout), 3, "dispatched"},
		{"lasting", mesh.RetryAfter(0, timeout), 2, "failed " + mesh.CodeError},
		{"unmarked", timeout, 1, "failed " + mesh.CodeUndecodable},
	}
	var subs []mesh.Subscription
	want := map[string]string{}
	for kind, handler := range handlers {
		for _, c := range cases {
			var calls atomic.Int32
			codec := mesh.NewCodec("application/json", func(*int) ([]byte, error) { return []byte("1"), nil }, func([]byte, *int) error {
				if calls.Add(1) <= c.failures {
					return c.err
				}
				return nil
			})
			name, topic := kind+"-"+c.name, mesh.Topic[int]{Type: "secret.told", AggregateType: "secret", Codec: codec}
			sub := handler(name, topic)
			sub.MaxAttempts = 2
			subs = append(subs, sub)
			want[name] = c.want
			if _, err := fixture.SendWith(t.Context(), box, topic.For(name).New("1", 1)); err != nil {
				t.Fatal(err)
			}
		}
	}
	env.Handle(subs...)
	env.Relay(outbox.RelayConfig{})
	meshtest.Await(t, "each event to end", func() bool {
		return scan[bool](t, env, `select bool_and(status = 'dispatched' or status = 'failed' and next_retry_at is null) from mesh.outbox`)
	})
	for name, want := range want {
		got := scan[string](t, env, `select case status when 'failed' then 'failed ' || error_code else status end from mesh.outbox where consumer = $1`, name)
		if got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}
