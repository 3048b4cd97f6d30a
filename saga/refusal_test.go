package saga_test

import (
	"errors"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/saga"
)

func TestParticipantsRefusalIsFinal(t *testing.T) {
	t.Parallel()
	w := &world{t: t, pool: pgtest.Pool(t, participantDatabase)}
	p, ctx := saga.Participant{DB: w.pool}, t.Context()
	for sql, final := range map[string]bool{
		`select 1`:     true,
		`select 1 / 0`: true,
		`do $$ begin raise serialization_failure; end $$`: false,
		`select pg_terminate_backend(pg_backend_pid())`:   false,
	} {
		key := saga.Key{Saga: uuid.NewString(), Seq: 1}.String()
		apply := func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, `insert into effect values ($1, 1, true)`, key)
			return err
		}
		err := p.Forward(ctx, key, func(tx pgx.Tx) error {
			applied := apply(tx)
			_, err := tx.Exec(ctx, sql)
			return errors.Join(applied, err, errAway)
		})
		if err == nil || errors.Is(err, saga.ErrCompensated) != final || final && !errors.Is(err, errAway) {
			t.Errorf("%s: got %v, want an error that is a final refusal: %v", sql, err, final)
		}
		var want error
		effects := 1
		if final {
			want = saga.ErrCompensated
			effects = 0
		}
		for range 2 {
			if err := p.Forward(ctx, key, apply); err != want {
				t.Errorf("%s: a repeated call: %v, want %v", sql, err, want)
			}
		}
		if err := pgx.BeginFunc(ctx, w.pool, func(tx pgx.Tx) error {
			_, err := saga.Barrier(ctx, tx, key, saga.Forward)
			return err
		}); err != want {
			t.Errorf("%s: a participant that calls Barrier: %v, want %v", sql, err, want)
		}
		undone := 0
		for range 2 {
			if err := p.Compensate(ctx, key, func(pgx.Tx) error { undone++; return nil }); err != nil {
				t.Error(err)
			}
		}
		if n := query[int](w, `select count(*) from effect where key = $1`, key); n != effects || undone != effects {
			t.Errorf("%s: %d effects and %d compensations, want %d", sql, n, undone, effects)
		}
	}
}
