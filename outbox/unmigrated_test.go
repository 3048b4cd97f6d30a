//go:build full

package outbox_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/outbox"
)

func TestMissingMigrationsAreNamedWithTheCommand(t *testing.T) {
	t.Parallel()
	ctx, pool, schema := t.Context(), pgtest.Pool(t, meshtest.Migrate), outbox.Schema("shop")
	write := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		_, err := outbox.New(nil).WithSchema(schema).Write(ctx, tx, meshtest.Event("orders"))
		return err
	})
	validate := pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return schema.ValidateMigrations(ctx, tx.Conn()) })
	_, _, get := operator.Schema(schema).Get(ctx, pool, uuid.NewString())
	_, find := operator.Schema(schema).Find(ctx, pool, operator.Query{}, 0, "")
	for name, err := range map[string]error{"Write": write, "Get": get, "Find": find, "ValidateMigrations": validate} {
		if !errors.As(err, new(*store.SchemaError)) || !strings.Contains(err.Error(), "run `jetmesh migrate up --schema shop`") {
			t.Errorf("%s: %v; want a SchemaError that names the migrate command", name, err)
		}
	}
	if !errors.As(write, new(*pgconn.PgError)) {
		t.Errorf("the error of Postgres is lost: %v", write)
	}
}
