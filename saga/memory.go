package saga

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/saga/internal/sagalog"
)

// memory is the log of one saga that is to survive nothing.
type memory struct{ steps []sagalog.Step }

func (m *memory) Begin(_ context.Context, _ sagalog.Header, first sagalog.Step) error {
	m.steps = append(m.steps, first)
	return nil
}

func (m *memory) Append(_ context.Context, _ sagalog.Ref, before *sagalog.Done, next sagalog.Step) error {
	m.note(before)
	m.steps = append(m.steps, next)
	return nil
}

func (m *memory) note(d *sagalog.Done) {
	if d != nil {
		s := &m.steps[d.Seq-1]
		s.State, s.Result = d.State, d.Result
	}
}

func (m *memory) Decide(context.Context, pgx.Tx, sagalog.Ref, *sagalog.Done) error { return nil }

func (m *memory) Settle(_ context.Context, h sagalog.Header, last *sagalog.Done, _ string) (sagalog.Settled, error) {
	m.note(last)
	return sagalog.Settled{Outcome: OutcomeAborting, Epoch: h.Epoch, Ours: true}, nil
}

func (m *memory) Steps(context.Context, sagalog.Ref) ([]sagalog.Step, error)  { return m.steps, nil }
func (m *memory) Start(context.Context, sagalog.Ref, int) error               { return nil }
func (m *memory) End(context.Context, sagalog.Ref, int, string, string) error { return nil }
func (m *memory) Close(context.Context, sagalog.Ref, bool) error              { return nil }
func (m *memory) Extend(context.Context, sagalog.Ref, time.Duration) error    { return nil }
