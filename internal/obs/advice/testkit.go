package advice

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"
)

// A Test receives the advice of one test that uses a test kit. Tests run in parallel, so a call finds its own through its
// context or its database.
type Test struct {
	Log zerolog.Logger

	given history
}

type testKey struct{}

var tests sync.Map // *Test by database

var anyTest atomic.Bool

// Context returns a context whose advice goes to the test.
func (t *Test) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, testKey{}, t)
}

// Watch gives the test the advice about calls on a pool, until stop.
func (t *Test) Watch(pool any) (stop func()) {
	anyTest.Store(true)
	tests.Store(pool, t)
	return func() { tests.Delete(pool) }
}

// On returns the context for a call on a pool, which must be comparable. It is ctx, unless a test watches the pool.
func On(ctx context.Context, pool any) context.Context {
	if t, found := tests.Load(pool); found {
		return t.(*Test).Context(ctx)
	}
	return ctx
}

// InTest reports whether a call belongs to a [Test].
func InTest(ctx context.Context) bool { return testOf(ctx) != nil }

// AnyTest reports whether the process has had a [Test]. It is for calls that have neither a context nor a pool.
func AnyTest() bool { return anyTest.Load() }

// TestLoggerOr returns the logger of the call's [Test], or else log.
func TestLoggerOr(ctx context.Context, log *zerolog.Logger) *zerolog.Logger {
	if t := testOf(ctx); t != nil {
		return &t.Log
	}
	return log
}

func testOf(ctx context.Context) *Test {
	t, _ := ctx.Value(testKey{}).(*Test)
	return t
}
