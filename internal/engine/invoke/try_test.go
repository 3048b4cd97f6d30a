package invoke

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestDeadlineIsAContextWithATimeout(t *testing.T) {
	type key struct{}
	cause := errors.New("cut off")
	for name, c := range map[string]struct {
		during     func(cutOff context.CancelCauseFunc) // runs in the handler
		err, cause error
	}{
		"timeout":         {func(context.CancelCauseFunc) { time.Sleep(time.Minute) }, context.DeadlineExceeded, context.DeadlineExceeded},
		"handler returns": {func(context.CancelCauseFunc) {}, context.Canceled, context.Canceled},
		"parent ends":     {func(cutOff context.CancelCauseFunc) { cutOff(cause) }, context.Canceled, cause},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				parent, cutOff := context.WithCancelCause(context.WithValue(t.Context(), key{}, "value"))
				defer cutOff(nil)
				var handlers context.Context
				Try(parent, time.Minute, new(*Failure), func(ctx context.Context) error {
					handlers = ctx
					if at, _ := ctx.Deadline(); time.Until(at) != time.Minute || ctx.Value(key{}) != "value" || ctx.Err() != nil {
						t.Errorf("deadline in %s, value %v, error %v; want 1m, the parent's value, no error", time.Until(at), ctx.Value(key{}), ctx.Err())
					}
					c.during(cutOff)
					synctest.Wait()
					return nil
				})
				<-handlers.Done()
				if err, cause := handlers.Err(), context.Cause(handlers); err != c.err || !errors.Is(cause, c.cause) {
					t.Errorf("error %v with cause %v, want %v with cause %v", err, cause, c.err, c.cause)
				}
			})
		})
	}

	sooner, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	want, _ := sooner.Deadline()
	Try(sooner, 2*time.Hour, new(*Failure), func(ctx context.Context) error {
		if got, _ := ctx.Deadline(); !got.Equal(want) {
			t.Errorf("deadline %s, want the parent's %s", got, want)
		}
		return nil
	})
}
