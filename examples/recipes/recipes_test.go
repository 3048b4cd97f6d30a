package main

import (
	"context"
	"strings"
	"testing"

	"jetmesh/examples/recipes/withprotobuf"
	"jetmesh/outbox/outboxtest"
)

func TestMain(m *testing.M) { outboxtest.Main(m, outboxtest.SQL(tables), outboxtest.SQL(refuse)) }

const refuse = `create function refuse() returns trigger language plpgsql as $$ begin raise 'commit refused'; end $$`

// failCommits makes each transaction that inserts into a table fail at its commit, after all its statements.
func failCommits(t *testing.T, env *outboxtest.Env, table string) (mend func()) {
	t.Helper()
	exec(t, env.Pool, `create constraint trigger refuse after insert on `+table+` initially deferred for each row execute function refuse()`)
	return func() { exec(t, env.Pool, `drop trigger refuse on `+table) }
}

func TestRecipes(t *testing.T) {
	t.Parallel()
	for name, open := range recipes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := outboxtest.New(t, outboxtest.Config{})
			shop, err := open(env.Pool)
			check(t, err)
			expect := func(when string, orders, events, points int) {
				t.Helper()
				got := [3]int{scan[int](t, env.Pool, `select count(*) from orders`), len(env.Published("")),
					scan[int](t, env.Pool, `select coalesce(sum(points), 0) from rewards where customer = 'ada'`)}
				if want := [3]int{orders, events, points}; got != want {
					t.Fatalf("%s: got %v orders, events and points, want %v", when, got, want)
				}
			}

			// Whichever side fails the commit, the other is rolled back with it.
			for _, table := range []string{"orders", "mesh.topic_event"} {
				mend := failCommits(t, env, table)
				if err := shop.Place(t.Context(), "o-1", "ada", 4200); err == nil || !strings.Contains(err.Error(), "commit refused") {
					t.Fatalf("Place with a failing %s: got %v, want a refused commit", table, err)
				}
				expect("after "+table+" failed", 0, 0, 0)
				mend()
			}
			check(t, shop.Place(t.Context(), "o-1", "ada", 4200))
			expect("after Place", 1, 1, 0)

			env.Handle(shop.Loyalty())
			var id string
			for _, table := range []string{"rewards", "mesh.inbox"} {
				mend := failCommits(t, env, table)
				if id != "" {
					env.Replay(id)
				}
				env.Settle()
				id = env.Copy(env.Published("")[0].ID, "loyalty")
				env.RequireExhausted(id, "commit refused")
				expect("after "+table+" failed", 1, 1, 0)
				mend()
			}
			env.Replay(id)
			env.Settle()
			env.RequireHandled(id)
			expect("after a delivery", 1, 1, 42)

			// If the answer to a commit is lost, the event has failed although its note is in the inbox.
			mend := failCommits(t, env, "rewards")
			check(t, shop.Place(t.Context(), "o-2", "ada", 100))
			env.Settle()
			mend()
			id = env.Copy(env.Published("")[1].ID, "loyalty")
			exec(t, env.Pool, `update mesh.inbox set key = coalesce(o.idempotency_key, '#' || o.id), event_id = o.id, aggregate = null
				from mesh.outbox o where o.status = 'failed'`)
			env.Replay(id)
			env.Settle()
			env.RequireHandled(id)
			expect("after a delivery that the inbox knows", 2, 2, 42)

			if name == "protobuf" {
				row := env.Published("")[0]
				order := outboxtest.Decode(env, withprotobuf.OrderPlaced, row)
				if row.ContentType != "application/protobuf" || row.Payload[0] == '{' || order.GetId() != "o-1" {
					t.Errorf("got %q of type %s, want order o-1 as protobuf", row.Payload, row.ContentType)
				}
			}
		})
	}
}

// A reader tries one recipe after the other on the same servers.
func TestCommandRunsEachRecipe(t *testing.T) {
	t.Parallel()
	env := outboxtest.New(t, outboxtest.Config{})
	env.Settle() // starts a relay, as `jetmesh dev` does
	ctx, cancel := context.WithTimeout(t.Context(), 2*env.Timeout)
	defer cancel()
	for _, name := range []string{"gorm", "protobuf", "ent"} {
		if points, err := run(ctx, name, env.DatabaseURL, env.NATSURL); points != 42 || err != nil {
			t.Fatalf("%s: got %d points, %v; want 42", name, points, err)
		}
	}
}
