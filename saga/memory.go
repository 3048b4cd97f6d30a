package saga

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
)

// memoryLog is the sagaLog of one saga with Config.InMemory. It is lost if the process dies.
type memoryLog struct{ steps []loggedStep }

func (m *memoryLog) Begin(_ context.Context, _ sagaHeader, first loggedStep) error {
	m.steps = append(m.steps, first)
	return nil
}

func (m *memoryLog) Append(_ context.Context, _ sagaRef, before *callOutcome, next loggedStep) error {
	m.recordOutcome(before)
	m.steps = append(m.steps, next)
	return nil
}

func (m *memoryLog) recordOutcome(d *callOutcome) {
	if d != nil {
		s := &m.steps[d.Seq-1]
		s.State, s.Result = d.State, d.Result
	}
}

func (m *memoryLog) Decide(context.Context, pgx.Tx, sagaRef, *callOutcome) error { return nil }

func (m *memoryLog) Settle(_ context.Context, h sagaHeader, last *callOutcome, _ string) (settlement, error) {
	m.recordOutcome(last)
	return settlement{Outcome: OutcomeAborting, Epoch: h.Epoch, Ours: true}, nil
}

func (m *memoryLog) Steps(context.Context, sagaRef) ([]loggedStep, error)    { return m.steps, nil }
func (m *memoryLog) Start(context.Context, sagaRef, int) error               { return nil }
func (m *memoryLog) End(context.Context, sagaRef, int, string, string) error { return nil }
func (m *memoryLog) Close(context.Context, sagaRef, bool) error              { return nil }
func (m *memoryLog) Extend(context.Context, sagaRef, time.Duration) error    { return nil }
