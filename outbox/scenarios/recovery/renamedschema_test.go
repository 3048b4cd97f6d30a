//go:build full

package recovery

import (
	"errors"
	"strings"
	"testing"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/fixture"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/internal/operator"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func TestRenamedSchemaIsRefusedUntilItHasItsNameAgain(t *testing.T) {
	t.Parallel()
	ctx, renamed := t.Context(), outbox.Schema("events")
	conn := connect(t, pgtest.Pool(t, meshtest.Migrate).Config().ConnString())
	if _, err := conn.Exec(ctx, `alter schema mesh rename to events`); err != nil {
		t.Fatal(err)
	}
	const remedy = `alter schema "events" rename to "mesh"`
	_, status := renamed.MigrationStatus(ctx, conn)
	for name, err := range map[string]error{"MigrationStatus": status, "ValidateMigrations": renamed.ValidateMigrations(ctx, conn), "Migrate": renamed.Migrate(ctx, conn)} {
		if !errors.Is(err, outbox.ErrSchema) || !strings.Contains(err.Error(), remedy) {
			t.Errorf("%s: %v; want a SchemaError that advises %s", name, err, remedy)
		}
	}
	if _, err := conn.Exec(ctx, remedy); err != nil {
		t.Fatal(err)
	}
	if err := outbox.DefaultSchema.ValidateMigrations(ctx, conn); err != nil {
		t.Error(err)
	}
}

func TestConsumerThatWasRenamedWithItsOwnerIsToldToKeepItsName(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	m := env.NewMesh()
	if err := engine.Of(m).Place(t.Context(), outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("wallet", mesh.AnyType), fixture.Effect)); err != nil {
		t.Fatal(err)
	}
	if _, err := fixture.Operator(env, m).Move(t.Context(), mesh.Move{From: "wallet", To: "purse"}, operator.MoveOptions{}); err != nil {
		t.Fatal(err)
	}
	err := engine.Of(m).Place(t.Context(), outbox.Handle(outbox.New(env.Pool), mesh.RawRoute("purse", mesh.AnyType), fixture.Effect))
	if want := `keep consumer wallet in its routes and set Subscription.Name to "purse"`; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v; want the advice to %s", err, want)
	}
}
