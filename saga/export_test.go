package saga

import (
	"context"
	"errors"
)

// SetFaultPoint is for processes that a test kills in the middle of their work.
func SetFaultPoint(fn func(name string)) { faultPoint = fn }

// The tests of fencing write to the saga log as a former owner would.
type (
	SagaRef     = sagaRef
	SagaHeader  = sagaHeader
	LoggedStep  = loggedStep
	CallOutcome = callOutcome
)

func (x *Executor) SagaLog() sagaLog { return x.log }

// LoseAppendAnswers makes each append to the saga log take effect, but return err.
func (x *Executor) LoseAppendAnswers(err error) { x.log = lossyLog{x.log, err} }

type lossyLog struct {
	sagaLog
	err error
}

func (l lossyLog) Append(ctx context.Context, ref sagaRef, before *callOutcome, next loggedStep) error {
	return errors.Join(l.sagaLog.Append(ctx, ref, before, next), l.err)
}
