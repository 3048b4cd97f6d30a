package saga

import (
	"context"
	"reflect"
	"runtime"
	"strings"
	"sync"

	"jetmesh/internal/obs/advice"
)

// These checks find mistakes that lose money without an error. They guess, so they run only under a test kit.

// changers has the names of the functions that have called Require or Raise, and of their nearest callers. A change
// that is collected on a copy of the aggregate leaves no other trace.
var changers sync.Map

func noteChangers() {
	if !advice.AnyTest() {
		return
	}
	var callers [4]uintptr
	n := runtime.Callers(3, callers[:])
	frames := runtime.CallersFrames(callers[:n])
	for more := true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		changers.Store(strings.ReplaceAll(frame.Function, "%2e", "."), true)
	}
}

// warnOfCopiedAggregates looks for changers that are methods of a work's aggregate with a value receiver.
func (r *run) warnOfCopiedAggregates(ctx context.Context) {
	if !advice.InTest(ctx) {
		return
	}
	for _, e := range r.works {
		t, holds := structHoldingRoot(e)
		if !holds {
			continue
		}
		receiver := t.PkgPath() + "." + t.Name() + "." // that of a pointer receiver has parentheses
		for name := range changers.Range {
			if method, found := strings.CutPrefix(name.(string), receiver); found {
				method = t.String() + "." + method
				advice.ValueReceiver.WarnOnce(ctx, method).Str("method", method).
					Msg("a method changes a copy of its aggregate, so its calls and events are lost: give it a pointer receiver")
			}
		}
	}
}

// structHoldingRoot returns the aggregate's struct type, and whether a copy of that struct has a root of its own.
func structHoldingRoot(e anyWork) (reflect.Type, bool) {
	root, aggregate := rootOf(e), reflect.ValueOf(e.aggregate())
	if root == nil || aggregate.Kind() != reflect.Pointer {
		return nil, false
	}
	t := aggregate.Type().Elem()
	offset := reflect.ValueOf(root).Pointer() - aggregate.Pointer()
	return t, offset < t.Size()
}

// warnOfUnnamedWork warns of an ID that is stored under the default name.
func (r *run) warnOfUnnamedWork(ctx context.Context) {
	if !advice.InTest(ctx) || r.name() != defaultName {
		return
	}
	aggregate := reflect.TypeOf(r.works[0].aggregate()).String()
	advice.UnnamedWork.WarnOnce(ctx, aggregate).Str("aggregate", aggregate).
		Msg("works without a Name share their IDs, so one may get another's result: give each a Name")
}

// watchedCalls has a [watchedCall] for the key of each Forward that is running in a test. A participant in the test's
// process finds it even behind HTTP, where the context does not arrive.
var watchedCalls sync.Map

type watchedCall struct {
	ctx  context.Context
	code string
}

func watchCall(ctx context.Context, key Key, code string) (stop func()) {
	if !advice.InTest(ctx) {
		return func() {}
	}
	watchedCalls.Store(key.String(), watchedCall{ctx, code})
	return func() { watchedCalls.Delete(key.String()) }
}

// warnOfSecondCall warns if a barrier has dropped a duplicate while the key's Forward was still running.
func warnOfSecondCall(key string) {
	watched, found := watchedCalls.Load(key)
	if !found {
		return
	}
	call := watched.(watchedCall)
	advice.SecondCall.WarnOnce(call.ctx, call.code).Str("code", call.code).
		Msg("an action made a second call with its key, which did nothing: make one call in each action")
}
