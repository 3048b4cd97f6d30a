//go:build full

package delivery

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestTimeDefaultsToTheDueTime(t *testing.T) {
	t.Parallel()
	ctx, env := t.Context(), meshtest.New(t)
	box := outbox.New(env.Pool)
	var want map[string]time.Time

	reminder := func(way, consumer string, notBefore time.Time) mesh.Event {
		return mesh.Event{Consumer: consumer, Type: "reminder.due", AggregateType: "way", AggregateID: way, Payload: []byte(`{}`), NotBefore: notBefore}
	}
	fixture.RequireNoError(t, box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		var began time.Time
		fixture.RequireNoError(t, tx.QueryRow(ctx, `select now()`).Scan(&began))
		due, given := began.Add(time.Millisecond), began.Add(-time.Hour)
		want = map[string]time.Time{"write": due, "publish": due, "rescheduled": due, "given": given, "past": began, "sql write": due, "sql publish": due}
		timed, debounced := reminder("given", "mail", due), reminder("debounced", "mail", time.Time{})
		timed.Time = given
		debounced.Debounce = mesh.Debounce{Key: "one", Quiet: 100 * time.Millisecond, AtMost: time.Minute}
		written, err := box.Write(ctx, tx, reminder("write", "mail", due), reminder("rescheduled", "mail", due.Add(time.Hour)), timed, debounced, reminder("past", "mail", given))
		if err != nil {
			return err
		}
		want["debounced"] = written[3].Row.NotBefore
		if !written[0].Row.Time.Equal(due) || !written[4].Row.Time.Equal(began) || !written[3].Row.Time.Equal(want["debounced"]) {
			t.Errorf("Write returned the times %s, %s and %s, want the due times", written[0].Row.Time, written[4].Row.Time, written[3].Row.Time)
		}
		_, err = box.Publish(ctx, tx, reminder("publish", "", due))
		_, writeErr := tx.Exec(ctx, `select mesh.schedule($1, 'mail', 'reminder.due', 'way', 'sql write', '{}')`, due)
		_, publishErr := tx.Exec(ctx, `select mesh.publish('reminder.due', 'way', 'sql publish', '{}', not_before => $1)`, due)
		return errors.Join(err, writeErr, publishErr, box.Reschedule(ctx, tx, written[1].Row.ID, due))
	}))

	waiting, err := operator.DefaultSchema.ListScheduled(ctx, env.Pool, operator.ScheduledFilter{}, 0, "")
	if err != nil || len(waiting.Items) != len(want) {
		t.Fatalf("got %d scheduled events and error %v, want %d", len(waiting.Items), err, len(want))
	}
	for _, r := range waiting.Items {
		if !r.Time.Equal(want[r.AggregateID]) {
			t.Errorf("%s: listed with the time %s, want %s", r.AggregateID, r.Time, want[r.AggregateID])
		}
	}

	got := make(chan mesh.Event, len(want))
	topic := mesh.Topic[struct{}]{Type: "reminder.due", AggregateType: "way"}
	env.Handle(mesh.Handle(topic.Subscriber("mail", mesh.FromOldest), func(_ context.Context, d mesh.Delivery[struct{}]) error {
		got <- d.Event
		return nil
	}))
	env.Relay(outbox.RelayConfig{})
	for range want {
		if e := fixture.Take(t, got); !e.Time.Equal(want[e.AggregateID]) {
			t.Errorf("%s: handled with the time %s, want %s", e.AggregateID, e.Time, want[e.AggregateID])
		}
	}
}
