package saga_test

import (
	"errors"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/saga"
)

// All sequences of four operations on one key: each effect happens at most once, and none remains after a compensation.
func TestBarrierInEachOrder(t *testing.T) {
	t.Parallel()
	pool := pgtest.Pool(t, participantDatabase)
	for n := range 1 << 4 {
		key := saga.Key{Saga: uuid.NewString(), Seq: 1}.String()
		var forwards, compensations int
		undone := false
		var did []string
		for bit := range 4 {
			op := saga.Forward
			if n>>bit&1 == 1 {
				op = saga.Compensate
			}
			did = append(did, string(op))
			var first bool
			err := pgx.BeginFunc(t.Context(), pool, func(tx pgx.Tx) (err error) {
				first, err = saga.Barrier(t.Context(), tx, key, op)
				return err
			})
			switch {
			case op == saga.Forward && undone:
				if !errors.Is(err, saga.ErrCompensated) || first {
					t.Errorf("after %v: a late call got %v, %v; want false, ErrCompensated", did, first, err)
				}
			case err != nil:
				t.Errorf("after %v: got %v, want no error", did, err)
			case op == saga.Forward:
				if first != (forwards == 0) {
					t.Errorf("after %v: Barrier = %v, want true only for the first Forward", did, first)
				}
				forwards++
			default:
				if first != (forwards > 0 && compensations == 0) {
					t.Errorf("after %v: Barrier = %v, want true only for the first Compensate after a Forward", did, first)
				}
				compensations++
				undone = true
			}
		}
		checked("applied-once")
	}
}
