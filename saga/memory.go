package saga

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
)

// memory is the log of one saga that is to survive nothing.
type memory struct{ steps []loggedStep }

func (m *memory) Begin(_ context.Context, _ sagaHeader, first loggedStep) error {
	m.steps = append(m.steps, first)
	return nil
}

func (m *memory) Append(_ context.Context, _ sagaRef, before *callOutcome, next loggedStep) error {
	m.note(before)
	m.steps = append(m.steps, next)
	return nil
}

func (m *memory) note(d *callOutcome) {
	if d != nil {
		s := &m.steps[d.Seq-1]
		s.State, s.Result = d.State, d.Result
	}
}

func (m *memory) Decide(context.Context, pgx.Tx, sagaRef, *callOutcome) error { return nil }

func (m *memory) Settle(_ context.Context, h sagaHeader, last *callOutcome, _ string) (settlement, error) {
	m.note(last)
	return settlement{Outcome: OutcomeAborting, Epoch: h.Epoch, Ours: true}, nil
}

func (m *memory) Steps(context.Context, sagaRef) ([]loggedStep, error)    { return m.steps, nil }
func (m *memory) Start(context.Context, sagaRef, int) error               { return nil }
func (m *memory) End(context.Context, sagaRef, int, string, string) error { return nil }
func (m *memory) Close(context.Context, sagaRef, bool) error              { return nil }
func (m *memory) Extend(context.Context, sagaRef, time.Duration) error    { return nil }
