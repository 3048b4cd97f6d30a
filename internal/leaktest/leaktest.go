// Package leaktest finds tests that hang, and goroutines that tests left behind.
package leaktest

import (
	"fmt"
	"os"
	"time"

	"go.uber.org/goleak"
)

// patience is long because it only runs out where something was left: on a busy machine goroutines take their time to end.
const patience = time.Minute

// kept are goroutines that fasthttp, once used, keeps for good.
var kept = []goleak.Option{
	goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"),
	goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"),
}

// Run runs tests. A hanging test ends the process within two minutes, with its name and a goroutine dump. Leaked goroutines fail the
// run.
func Run(tests func() int, options ...goleak.Option) int {
	ended, watched := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(watched)
		watch(ended)
	}()
	code := tests()
	close(ended)
	<-watched
	return check(code, options...)
}

// check waits for the tests' goroutines to end. It returns code, or 1 if a goroutine remains.
func check(code int, options ...goleak.Option) int {
	if code != 0 {
		return code
	}
	for deadline := time.Now().Add(patience); ; {
		err := goleak.Find(append(options, kept...)...)
		if err == nil {
			return 0
		}
		if time.Now().After(deadline) {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
	}
}
