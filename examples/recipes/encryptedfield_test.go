package main

import (
	"bytes"
	"context"
	"sync"
	"sync/atomic"
	"testing"

	"jetmesh/examples/recipes/encryptedfield"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/outboxtest"
)

type keyStore struct {
	current  string
	keys     sync.Map
	timesOut atomic.Bool // once
}

func (s *keyStore) rotate(id string) {
	s.keys.Store(id, bytes.Repeat([]byte(id), 32))
	s.current = id
}

func (s *keyStore) Current() string { return s.current }

func (s *keyStore) Key(_ context.Context, id string) ([]byte, error) {
	if s.timesOut.Swap(false) {
		return nil, context.DeadlineExceeded
	}
	key, found := s.keys.Load(id)
	if !found {
		return nil, encryptedfield.ErrNoKey
	}
	return key.([]byte), nil
}

func TestEncryptedFieldOutlastsARotationAndATimeout(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	keys := new(keyStore)
	topic := encryptedfield.CustomerRegistered(keys)
	ids := map[string]string{}
	for _, name := range []string{"a", "b", "c"} { // each customer has a newer key
		keys.rotate(name)
		ids[name] = outboxtest.Publish(env, topic, name, encryptedfield.Customer{ID: name, IBAN: "DE02-" + name})
	}
	swapped := topic.For("billing").New("b", encryptedfield.Customer{ID: "b", IBAN: "DE02-b"})
	swapped.Payload = bytes.Replace(swapped.Payload, []byte(`"id":"b"`), []byte(`"id":"c"`), 1)
	swappedID := env.Write(swapped)
	keys.keys.Delete("a")

	type public struct{ ID string }
	withoutKeys := mesh.Topic[public]{Type: topic.Type, AggregateType: topic.AggregateType}
	env.Handle(
		mesh.Handle(topic.Subscriber("billing", mesh.FromOldest), func(_ context.Context, d mesh.Delivery[encryptedfield.Customer]) error {
			if d.Data.IBAN != "DE02-"+d.AggregateID {
				t.Errorf("billing got %+v", d.Data)
			}
			return nil
		}),
		mesh.Handle(withoutKeys.Subscriber("statistics", mesh.FromOldest), func(_ context.Context, d mesh.Delivery[public]) error {
			if d.Data.ID != d.AggregateID || bytes.Contains(d.Payload, []byte("DE02-")) {
				t.Errorf("statistics got %s", d.Payload)
			}
			return nil
		}))
	plain := mesh.Topic[encryptedfield.Customer]{Type: topic.Type, AggregateType: topic.AggregateType}
	env.Handle(mesh.Handle(plain.Subscriber("earlier", mesh.FromOldest), func(context.Context, mesh.Delivery[encryptedfield.Customer]) error { return nil }))
	env.Settle()
	env.RequireExhausted(env.Copy(ids["b"], "earlier"), "cannot unmarshal object")
	env.RequireExhausted(env.Copy(ids["a"], "billing"), `key "a": no such key`)
	env.RequireExhausted(swappedID, "message authentication failed")
	env.RequireHandled(env.Copy(ids["b"], "billing"))
	env.RequireHandled(env.Copy(ids["c"], "billing"))
	if n := len(env.Events(outbox.Filter{Consumer: "statistics"})); n != 3 {
		t.Errorf("statistics has %d events, want 3", n)
	}

	late := topic.For("billing").New("d", encryptedfield.Customer{ID: "d", IBAN: "DE02-d"})
	keys.timesOut.Store(true)
	id := env.Write(late)
	env.Settle()
	if row := env.RequireHandled(id); row.Attempt != 2 {
		t.Errorf("handled in attempt %d, want 2", row.Attempt)
	}
}
