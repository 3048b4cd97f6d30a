package mesh

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

func TestDeadlineIsAContextWithATimeout(t *testing.T) {
	type key struct{}
	cause := errors.New("cut off")
	for name, c := range map[string]struct {
		asked bool // before it ends
		end   func(d *deadline, cutOff context.CancelCauseFunc)
		err   error
		cause error
	}{
		"timeout":                {false, func(*deadline, context.CancelCauseFunc) { time.Sleep(time.Minute) }, context.DeadlineExceeded, context.DeadlineExceeded},
		"timeout, waited for":    {true, func(*deadline, context.CancelCauseFunc) { time.Sleep(time.Minute) }, context.DeadlineExceeded, context.DeadlineExceeded},
		"ended":                  {false, func(d *deadline, _ context.CancelCauseFunc) { d.end() }, context.Canceled, context.Canceled},
		"ended, waited for":      {true, func(d *deadline, _ context.CancelCauseFunc) { d.end() }, context.Canceled, context.Canceled},
		"its parent":             {false, func(_ *deadline, cutOff context.CancelCauseFunc) { cutOff(cause) }, context.Canceled, cause},
		"its parent, waited for": {true, func(_ *deadline, cutOff context.CancelCauseFunc) { cutOff(cause) }, context.Canceled, cause},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				parent, cutOff := context.WithCancelCause(context.WithValue(t.Context(), key{}, "value"))
				defer cutOff(nil)
				d := withDeadline(parent, time.Minute)
				defer d.end()
				if at, ok := d.Deadline(); !ok || !at.Equal(time.Now().Add(time.Minute)) || d.Value(key{}) != "value" {
					t.Errorf("deadline %v %v, value %v", at, ok, d.Value(key{}))
				}
				child := context.Context(d)
				if c.asked {
					before := runtime.NumGoroutine()
					var cancel context.CancelFunc
					child, cancel = context.WithCancel(d)
					defer cancel()
					if d.Err() != nil || child.Err() != nil || runtime.NumGoroutine() > before { // those of earlier tests may still end
						t.Errorf("%v, %v, %d goroutines more", d.Err(), child.Err(), runtime.NumGoroutine()-before)
					}
				}
				c.end(d, cutOff)
				synctest.Wait()
				if got := context.Cause(d); !errors.Is(got, c.cause) {
					t.Errorf("cause %v, want %v", got, c.cause)
				}
				<-d.Done()
				<-child.Done()
				if d.Err() != c.err || child.Err() != c.err || !errors.Is(context.Cause(child), c.cause) {
					t.Errorf("%v and %v, want %v (%v)", d.Err(), child.Err(), c.err, context.Cause(child))
				}
			})
		})
	}
	sooner, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	if want, _ := sooner.Deadline(); !withDeadline(sooner, 2*time.Hour).at.Equal(want) {
		t.Error("it is later than its parent's")
	}
}
