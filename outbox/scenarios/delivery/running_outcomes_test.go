//go:build full

package delivery

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"jetmesh/internal/engine/sibling"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/internal/testkit/fixture"
)

// To a relay that does not know that a handler may tell of its work, what it tells changes nothing.
func TestNewsOfWorkChangeNothingForAnOlderRelay(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	fixture.Own(t, env, "slow") // a handler that ran for long would tell of its work itself
	m, _ := env.Handle(mesh.Handle(mesh.RawRoute("fast", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	id := env.Write(meshtest.Event("slow"))[0].Row.ID
	before := env.AwaitStatus(id, outbox.StatusDispatching)

	o := wire.Outcome{EventID: id, Code: "working", Postponed: true, Working: &sibling.WorkingOn{Attempt: 1}, StartedAt: time.Now()}
	batch, err := wire.OutcomeBatch{Instance: "slow-1", Outcomes: []wire.Outcome{o}}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	var old struct {
		Instance string           `json:"instance"`
		Failed   []map[string]any `json:"failed"`
	}
	if err := json.Unmarshal(batch, &old); err != nil || len(old.Failed) != 1 {
		t.Fatalf("decoding %s: %v; want one failed outcome", batch, err)
	}
	delete(old.Failed[0], "working")
	if batch, err = json.Marshal(old); err != nil {
		t.Fatal(err)
	}
	var source string
	if err := env.Pool.QueryRow(t.Context(), `select source_id::text from mesh.meta`).Scan(&source); err != nil {
		t.Fatal(err)
	}
	if _, err := m.JetStream().Publish(t.Context(), m.Names.OutcomeSubject(source), batch); err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(env.Write(meshtest.Event("fast"))[0].Row.ID, outbox.StatusDispatched) // outcomes are applied in their order
	row, attempts := env.Row(id)
	if row.Status != before.Status || row.RetryCount != 0 || row.Attempt != 0 || row.ErrorCode != "" || row.LockedBy != "" || len(attempts) != 0 {
		t.Errorf("row %+v, attempts %+v; want the row unchanged, without attempts", row, attempts)
	}
	env.Handle(new(fixture.Sink).On("slow"))
	env.AwaitStatus(id, outbox.StatusDispatched)
}
