//go:build full

package topics_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/diagnose/topicwatch"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/subscribers"
	"jetmesh/internal/operator/topics"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

const quarter = 90 * 24 * time.Hour

// declare starts and stops a subscriber with a retention, which holds without a process.
func (e *env) declare(retention time.Duration) {
	e.t.Helper()
	topic := placed
	topic.Retention = retention
	m, stop := e.Handle(mesh.Handle(topic.Subscriber("loyalty", mesh.FromOldest), func(context.Context, mesh.Delivery[int]) error { return nil }))
	e.check(engine.Of(m).WaitStarted(e.t.Context()))
	stop()
}

// storePlainEntry replaces the type's own entry, and leaves the others alone. Stored documents may have only that one.
func (e *env) storePlainEntry(retention time.Duration) {
	e.t.Helper()
	_, err := subscribers.Open(e.op.Mesh.JetStream(), e.op.Mesh.Names).Update(e.t.Context(), []string{"loyalty"}, func(s *subscribers.Subscriber) bool {
		if s.Marks.Keep == nil {
			s.Marks.Keep = map[string]subscribers.Keep{}
		}
		s.Marks.Keep[placed.Type] = subscribers.Keep{For: retention, At: time.Now()}
		return true
	})
	e.check(err)
}

func (e *env) problems() []topicwatch.Problem {
	e.t.Helper()
	known, err := topicwatch.ReadMesh(e.t.Context(), e.op.Mesh)
	e.check(err)
	return known.Problems(nil, nil, time.Now())
}

// awaitRetentions waits for the outboxes' sorted retentions, and for doctor to name the subscriber or not.
func (e *env) awaitRetentions(named bool, want ...string) {
	e.t.Helper()
	e.awaitList("the retention "+want[0], func(l topics.Listing) bool {
		var got []string
		for _, t := range l.Topics {
			for _, log := range t.Logs {
				got = append(got, log.Retention.String())
			}
		}
		slices.Sort(got)
		return slices.Equal(got, want) && named == slices.ContainsFunc(e.problems(), func(p topicwatch.Problem) bool { return p.Reason == topicwatch.DeclaresLess })
	})
}

func TestHighestDeclaredRetentionHoldsUntilAnOperatorLowersIt(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.relay()
	e.publish(1, 1)
	retain := func() { e.check(e.op.SetRetention(t.Context(), placed.Type, topics.Retention(time.Hour))) }
	retain()
	e.declare(mesh.Forever)
	e.awaitRetentions(false, "forever")
	retain() // the code still declares it
	e.declare(quarter)
	e.awaitRetentions(true, "forever")
	retain()
	e.awaitRetentions(false, "90d")
	e.declare(0)
	e.awaitRetentions(true, "90d")
	retain()
	e.awaitRetentions(false, "1h")

	e.storePlainEntry(mesh.Forever)
	e.awaitRetentions(false, "forever")
	e.storePlainEntry(0)
	e.awaitRetentions(true, "forever")
}

func TestLowerEntryPurgesNothingInAnOutboxThatWasAway(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	other := e.another()
	e.declare(mesh.Forever)
	e.storePlainEntry(0)
	for _, box := range []*env{e, other} {
		box.publish(1, 1)
		box.relay()
	}
	e.awaitRetentions(true, "forever", "forever")
	e.check(e.op.SetRetention(t.Context(), placed.Type, topics.DefaultRetention))
	e.awaitRetentions(true, "7d", "forever")
}

func TestStoredRetentionsSurviveTheMigrationAndALowerEntry(t *testing.T) {
	t.Parallel()
	e, ctx := newEnv(t), t.Context()
	conn, err := pgx.ConnectConfig(ctx, e.Pool.Config().ConnConfig)
	e.check(err)
	defer conn.Close(ctx)
	e.check(outbox.DefaultSchema.MigrateDown(ctx, conn, 35, false))
	e.exec(`insert into mesh.topic (event_type, retention) values ('order.placed', '1 hour');
		insert into mesh.topic_subscriber (consumer, event_type, marks)
		values ('loyalty', 'order.placed', '{"keep": {"order.placed": {"for": 7776000000000000, "at": "2020-01-01T00:00:00Z"}}}')`)
	e.check(outbox.Migrate(ctx, conn))
	e.storePlainEntry(0)
	e.relay()
	e.awaitRetentions(true, "90d")
}

func TestDeclaredRetentionOutlastsUnsubscribing(t *testing.T) {
	t.Parallel()
	e, ctx := newEnv(t), t.Context()
	e.relay()
	e.publish(1, 1)
	e.declare(mesh.Forever)
	for range 2 {
		e.awaitRetentions(false, "forever")
		_, err := e.op.Unsubscribe(ctx, "loyalty", placed.Type)
		e.check(err)
		e.awaitRetentions(true, "forever")
		e.check(e.op.SetRetention(ctx, placed.Type, topics.DefaultRetention))
		e.awaitRetentions(false, "7d")
		_, err = e.op.Subscribe(ctx, "loyalty", placed.Type, mesh.FromNow)
		e.check(err)
	}
}
