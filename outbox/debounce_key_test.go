//go:build full

package outbox_test

import (
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestDefaultDebounceKeyHasTheAggregatesType(t *testing.T) {
	t.Parallel()
	for _, consumer := range []string{"search", ""} {
		env := meshtest.New(t)
		for i, c := range []struct {
			aggregateType, id, key string
			replaced               bool
		}{
			{"product", "42", "", false}, {"category", "42", "", false}, {"product", "42", "", true},
			{"a/b", "c", "", false}, {"a", "b/c", "", false},
			{"shop", "1", "product/42", false}, {"shelf", "2", "product/42", true},
		} {
			e := debounced(consumer, c.id, i, mesh.Debounce{Quiet: time.Hour, Key: c.key})
			e.AggregateType = c.aggregateType
			written, err := fixture.SendWith(t.Context(), outbox.New(env.Pool), e)
			if err != nil || written[0].Replaced != c.replaced {
				t.Fatalf("for %q, %+v: %+v, %v", consumer, c, written, err)
			}
		}
		requireText(t, env.Pool, `select string_agg(mesh.debounce('1 h', '`+consumer+`', 'clock.ticked', a, '42', '0') ->> 'replaced', ' ')
			from unnest('{category, brand, product}'::text[]) a`, "true false true")
	}
}

func TestEventsDebouncedBeforeMigration32AreReplacedOnlyByTheirAggregate(t *testing.T) {
	t.Parallel()
	u := newUpgrade(t, 31)
	write := func(aggregateType, key, want string) {
		t.Helper()
		requireText(t, u.Pool, `select string_agg(mesh.debounce('1 h', c, 'changed', '`+aggregateType+`', '42', '0', key => '`+key+`') ->> 'replaced', ' ')
			from unnest(array['search', '']) c`, want+" "+want)
	}
	write("product", "", "false")
	write("shop", "k", "false")
	fixture.Migrate(t, connect(t, u.url))
	write("category", "", "false")
	write("product", "", "true")
	write("shelf", "k", "true")
	requireText(t, u.Pool, `select concat(mesh.cancel_debounced('search', 'changed', 'product', '42'), mesh.cancel_debounced(null, 'changed', key => 'k'))`, "11")
	requireNoError(t, outbox.DefaultSchema.MigrateDown(t.Context(), connect(t, u.url), 31, true))
	write("brand", "k2", "false")
	write("brand", "k2", "true")
}
