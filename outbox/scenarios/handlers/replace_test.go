//go:build full

package handlers

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/operator"
	"jetmesh/internal/outbox/store"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

var corrected = operator.Edit{Payload: []byte(`"good"`)}

// exhaustedPayout runs an ordered owner that takes only good payloads, and returns an event that it has rejected.
func exhaustedPayout(t *testing.T) (*meshtest.Env, operator.Operator, store.Row) {
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	sub := mesh.Handle(mesh.RawRoute("payouts", mesh.AnyType), func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if string(d.Event.Payload) != `"good"` {
			return mesh.Permanent(errors.New("bad"))
		}
		return nil
	})
	env.Handle(sub)
	row := env.Write(mesh.Event{Consumer: "payouts", Type: "send", AggregateType: "payout", AggregateID: "1", IdempotencyKey: "p-1", TraceID: "trace-1",
		Headers: map[string]string{"tenant": "a"}, Payload: []byte(`"bad"`)})[0].Row
	env.AwaitStatus(row.ID, outbox.StatusFailed)
	m, err := mesh.New(env.NC, mesh.Config{Logger: env.Log})
	if err != nil {
		t.Fatal(err)
	}
	return env, operator.Operator{DB: env.Pool, Mesh: m}, store.Row(row)
}

func TestAnEventIsReplacedOnce(t *testing.T) {
	t.Parallel()
	env, op, original := exhaustedPayout(t)
	for _, refused := range []operator.Edit{{Payload: []byte(`{`)}, {Payload: corrected.Payload, IdempotencyKey: "p-1"}} {
		if _, err := meshtest.Replace(t.Context(), op, original.ID, refused, operator.Action{}); !operator.Refused(err) {
			t.Fatalf("Replace with %+v: %v; want a refusal", refused, err)
		}
		if row, _, rec, err := op.Get(t.Context(), original.ID); err != nil || row.Status != outbox.StatusFailed || rec.Status != meshtype.RecordFailed {
			t.Fatalf("a refused edit left the original %s: %v", row.Status, err)
		}
	}

	var wg sync.WaitGroup
	var replaced atomic.Int32
	for range 4 {
		wg.Go(func() {
			if _, err := meshtest.Replace(t.Context(), op, original.ID, corrected, operator.Action{By: "ann", Reason: "typo"}); err == nil {
				replaced.Add(1)
			} else if !operator.Refused(err) {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	row, _, rec, err := op.Get(t.Context(), original.ID)
	if err != nil || replaced.Load() != 1 || row.Status != outbox.StatusSkipped || rec.DecidedBy != "ann" || rec.Reason != "typo" {
		t.Fatalf("%d replacements, the original is %s with %+v: %v", replaced.Load(), row.Status, rec, err)
	}
	env.AwaitStatus(row.ReplacedBy(), outbox.StatusDispatched)
	copied, _, _, err := op.Get(t.Context(), row.ReplacedBy())
	if err != nil || copied.Replaces() != original.ID || copied.TraceID != "trace-1" || copied.Headers["tenant"] != "a" || !strings.HasPrefix(copied.IdempotencyKey, "p-1/edit-") {
		t.Errorf("the replacement is %+v: %v; want a link to the original, its trace and headers, and a key p-1/edit-*", copied, err)
	}
	if r := op.ReplayMany(t.Context(), []operator.Target{{ID: original.ID, Generation: operator.AnyGeneration}}, operator.Action{})[0]; !operator.Refused(r.Err) {
		t.Errorf("the original was replayed beside its replacement: %v", r.Err)
	}
}

func TestReplaceIsCompletedAfterALostCommit(t *testing.T) {
	t.Parallel()
	env, op, original := exhaustedPayout(t)
	exec := func(sql string) {
		t.Helper()
		if _, err := env.Pool.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	exec(`create table lose_commit (); insert into lose_commit default values;
		create function lose() returns trigger language plpgsql as $$ begin if exists (select from public.lose_commit) then raise 'lost'; end if; return null; end $$;
		create constraint trigger lose after insert on mesh.outbox initially deferred for each row execute function lose()`)
	if _, err := meshtest.Replace(t.Context(), op, original.ID, corrected, operator.Action{}); err == nil {
		t.Fatal("the commit was not lost")
	}
	if _, err := op.Replay(t.Context(), original.ID, operator.Action{}); !operator.Refused(err) {
		t.Fatalf("replay: %v", err)
	}
	exec(`delete from lose_commit`)
	replacement, err := meshtest.Replace(t.Context(), op, original.ID, corrected, operator.Action{Match: func(string) error { return errors.New("the version has changed") }})
	if err != nil {
		t.Fatal(err)
	}
	env.AwaitStatus(replacement.ID, outbox.StatusDispatched)
}

func TestTheDeadLetterOfAReplacedEventIsNotReplayed(t *testing.T) {
	t.Parallel()
	env, op, original := exhaustedPayout(t)
	var letters []meshtype.DeadLetter
	meshtest.Await(t, "the dead letter", func() bool {
		letters, _, _ = engine.Of(op.Mesh).DeadLetters.DeadLetters(t.Context(), meshtype.DeadFilter{}, 1, "")
		return len(letters) == 1
	})
	if _, err := meshtest.Replace(t.Context(), op, original.ID, corrected, operator.Action{}); err != nil {
		t.Fatal(err)
	}
	if _, err := op.ReplayDead(t.Context(), letters[0].Seq, operator.Action{}); !operator.Refused(err) {
		t.Errorf("replayed beside its replacement: %v", err)
	}
	// Without the row, the operator knows as much as that of another outbox.
	if _, err := env.Pool.Exec(t.Context(), `delete from mesh.outbox where id = $1`, original.ID); err != nil {
		t.Fatal(err)
	}
	if _, err := op.ReplayDead(t.Context(), letters[0].Seq, operator.Action{}); !operator.Refused(err) {
		t.Errorf("replayed without its row: %v", err)
	}
}

func TestADuplicateOfAnotherOutboxIsNotReplaced(t *testing.T) {
	t.Parallel()
	env, op, original := exhaustedPayout(t)
	const other = "0190a3c4-0000-7000-8000-000000000001"
	if _, err := env.Pool.Exec(t.Context(), `update mesh.outbox set status = 'skipped', tracked_status = 'skipped', settled_at = now(), duplicate_of = $2 where id = $1`, original.ID, other); err != nil {
		t.Fatal(err)
	}
	if _, err := meshtest.Replace(t.Context(), op, original.ID, corrected, operator.Action{}); !operator.Refused(err) || !strings.Contains(err.Error(), other) {
		t.Errorf("the action was written again under a new key: %v", err)
	}
}

func TestAnEventWhoseReplacementWasLostIsExhausted(t *testing.T) {
	t.Parallel()
	for _, remedy := range []string{operator.OpReplace, operator.OpSkip} {
		t.Run(remedy, func(t *testing.T) {
			t.Parallel()
			env, op, original := exhaustedPayout(t)
			// What a lost commit leaves: the skip in NATS, old enough for the relay.
			rec, revision, err := engine.Of(op.Mesh).Ledger.Record(t.Context(), "payouts", original.ID)
			if err != nil {
				t.Fatal(err)
			}
			rec.Generation++
			rec.Status = meshtype.RecordSkipped
			rec.Exhausted = false
			rec.DecisionID = operator.OpReplace
			rec.UpdatedAt = rec.UpdatedAt.Add(-time.Minute)
			if err := engine.Of(op.Mesh).Ledger.Decide(t.Context(), rec, revision); err != nil {
				t.Fatal(err)
			}
			var row store.Row
			meshtest.Await(t, "the row to follow", func() bool {
				row, _, _, err = op.Get(t.Context(), original.ID)
				return err == nil && row.Generation == rec.Generation
			})
			if row.Status != outbox.StatusFailed || row.NextRetryAt != nil || row.ErrorCode != "replacement_lost" {
				t.Fatalf("the original is %s with %q", row.Status, row.ErrorCode)
			}
			if remedy == operator.OpSkip {
				_, err = op.Skip(t.Context(), original.ID, operator.Action{})
			} else if row, err = meshtest.Replace(t.Context(), op, original.ID, corrected, operator.Action{}); err == nil {
				env.AwaitStatus(row.ID, outbox.StatusDispatched)
			}
			if err != nil {
				t.Fatal(err)
			}
			if row, _, _, err = op.Get(t.Context(), original.ID); err != nil || row.Status != outbox.StatusSkipped || row.ErrorMessage != "bad" {
				t.Errorf("the original is %s with %q: %v", row.Status, row.ErrorMessage, err)
			}
		})
	}
}
