//go:build full

package handlers

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"jetmesh/internal/pg/anydriver"
	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/outbox/internal/testkit/fixture"
)

// noteAndInsert gives the first event of b its effect, unless it has a note.
func noteAndInsert(ctx context.Context, tx *sql.Tx, b mesh.Batch[int]) error {
	if first, err := outbox.FirstDelivery(ctx, tx, b[0].Delivery); !first {
		return err
	}
	return insertEffects(ctx, anydriver.SQL{DB: tx}, b[:1])
}

func TestFailInABatchUndoesTheNoteOfFirstDelivery(t *testing.T) {
	t.Parallel()
	failOnce := func(d mesh.BatchDelivery[int]) (failed bool) {
		failed = d.Data == 2 && d.Attempt == 1
		if failed {
			d.Fail(errors.New("not yet"))
		}
		return failed
	}
	withoutEffect := func(ctx context.Context, tx *sql.Tx, b mesh.Batch[int]) {
		for i, d := range b {
			if first, err := outbox.FirstDelivery(ctx, tx, d.Delivery); !first {
				d.Fail(err)
			} else if !failOnce(d) {
				d.Fail(insertEffects(ctx, anydriver.SQL{DB: tx}, b[i:i+1]))
			}
		}
	}
	for name, handle := range map[string]func(context.Context, *sql.DB, mesh.Batch[int]) error{
		"one transaction": func(ctx context.Context, db *sql.DB, b mesh.Batch[int]) error {
			return fixture.InSQLTx(ctx, db, func(tx *sql.Tx) error { withoutEffect(ctx, tx, b); return nil })
		},
		"the commit's error is ignored": func(ctx context.Context, db *sql.DB, b mesh.Batch[int]) error {
			_ = fixture.InSQLTx(ctx, db, func(tx *sql.Tx) error { withoutEffect(ctx, tx, b); return nil })
			return nil
		},
		"failed before its note": func(ctx context.Context, db *sql.DB, b mesh.Batch[int]) error {
			return fixture.InSQLTx(ctx, db, func(tx *sql.Tx) error {
				for i, d := range b {
					if failOnce(d) {
						_, _ = outbox.FirstDelivery(ctx, tx, d.Delivery)
					} else if err := noteAndInsert(ctx, tx, b[i:]); err != nil {
						return err
					}
				}
				return nil
			})
		},
		"a transaction for each event": func(ctx context.Context, db *sql.DB, b mesh.Batch[int]) error {
			for i, d := range b {
				d.Fail(fixture.InSQLTx(ctx, db, func(tx *sql.Tx) error {
					if err := noteAndInsert(ctx, tx, b[i:]); err != nil || d.Data != 2 || d.Attempt > 1 {
						return err
					}
					return errors.New("not yet")
				}))
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := fixture.WithEffects(t)
			db := (&fixture.SQLDriver{Name: "pgx"}).On(t, env)
			sub := fixture.QuickRetries(mesh.HandleBatch(mesh.Route[int]{Consumer: "orders", Type: mesh.AnyType}, func(ctx context.Context, b mesh.Batch[int]) error { return handle(ctx, db, b) }))
			env.Handle(sub)
			env.Relay(outbox.RelayConfig{})
			env.Write(fixture.CountedEvents(10)...)
			env.AwaitCount(outbox.StatusDispatched, 10)
			requireEffects(t, env, "0 1 2 3 4 5 6 7 8 9")
			if got := scan[string](t, env, `select string_agg(error_message, ', ') from mesh.outbox_attempt`); got != "not yet" {
				t.Errorf("the failed attempts are %q, want only the event's own", got)
			}
		})
	}
}

// A retry would find the note, and succeed without the event's effect.
func TestFailAfterTheCommitOfItsNoteIsNotRetried(t *testing.T) {
	t.Parallel()
	env := fixture.WithEffects(t)
	db := (&fixture.SQLDriver{Name: "pgx"}).On(t, env)
	sub := fixture.InFullBatches(3, mesh.HandleBatch(mesh.Route[int]{Consumer: "orders", Type: mesh.AnyType}, func(ctx context.Context, b mesh.Batch[int]) error {
		err := fixture.InSQLTx(ctx, db, func(tx *sql.Tx) error {
			for _, d := range b {
				if _, err := outbox.FirstDelivery(ctx, tx, d.Delivery); err != nil {
					return err
				}
			}
			return nil
		})
		b[len(b)-1].Fail(errors.New("too late"))
		return err
	}))
	sub.MaxRetries = 5
	env.Handle(sub)
	env.Relay(outbox.RelayConfig{})
	written := env.Write(fixture.CountedEvents(3)...)
	fixture.AwaitOnlyFailure(t, env, written, 2, "call Fail before the commit")
	if row, _ := env.Row(written[2].Row.ID); row.NextRetryAt != nil {
		t.Error("a retry is planned")
	}
}
