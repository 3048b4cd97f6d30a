package mesh

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"jetmesh/internal/engine/bounds"
	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/invoke"
	"jetmesh/internal/obs/spans"
)

func TestClippedTextIsShortAndValid(t *testing.T) {
	for text, want := range map[string]string{
		"short": "short", "a\xffb": "a\ufffdb", "1234567890": "1234567890", "12345678901": "1234567890…", "123456789é": "123456789…", "123456789\xff1": "123456789…",
	} {
		if got := bounds.Clip(text, 10); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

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
				invoke.Try(parent, time.Minute, new(*invoke.Failure), func(ctx context.Context) error {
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
	invoke.Try(sooner, 2*time.Hour, new(*invoke.Failure), func(ctx context.Context) error {
		if got, _ := ctx.Deadline(); !got.Equal(want) {
			t.Errorf("deadline %s, want the parent's %s", got, want)
		}
		return nil
	})
}

func TestSpansNameAliasedErrorsAsThoseOfPackageMesh(t *testing.T) {
	for want, err := range map[string]error{"*mesh.FieldError": &FieldError{}, "*mesh.PermissionError": &PermissionError{}} {
		if got := spans.ErrorType(err); got != want {
			t.Errorf("error.type is %s, want %s", got, want)
		}
	}
}

func TestCallReachesItsHandlerWithoutAllocation(t *testing.T) {
	handler := Handler(func(context.Context, Delivery[[]byte]) error { return nil }).adapt(Payloads{RefuseUnknown: true})
	ctx, call := t.Context(), consume.Call{Event: &Event{Payload: []byte("{}")}, Note: new(string)}
	if n := testing.AllocsPerRun(100, func() { _ = handler(ctx, call) }); n != 0 {
		t.Errorf("%v allocations for a call, want none", n)
	}
}
