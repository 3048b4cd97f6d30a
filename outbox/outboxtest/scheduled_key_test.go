//go:build full

package outboxtest_test

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox/outboxtest"
)

func TestScheduledEventOutlivesTheUseOfItsKeyByAnotherAggregate(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	visited := mesh.Topic[int]{Type: "site.visited", AggregateType: "guest"}
	greet := mesh.Topic[int]{Type: "greet", AggregateType: "guest"}.For("host")
	for _, e := range []mesh.Event{greet.New("later", 0), greet.New("now", 0), visited.New("later", 0), visited.New("now", 0)} {
		e.IdempotencyKey = "key"
		if e.AggregateID == "later" {
			e.NotBefore = time.Now().Add(time.Hour)
		}
		send := env.Outbox.Write
		if e.Consumer == "" {
			send = env.Outbox.Publish
		}
		err := env.Outbox.InTx(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
			_, err := send(ctx, tx, e)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	env.Advance(time.Hour)
	env.Settle()
	var waiting, published int
	err := env.Pool.QueryRow(t.Context(), `select (select count(*) from mesh.scheduled), (select count(*) from mesh.topic_event)`).Scan(&waiting, &published)
	if err != nil || waiting != 1 || published != 2 {
		t.Errorf("got %d waiting and %d published events, %v; want 1 and 2", waiting, published, err)
	}
}
