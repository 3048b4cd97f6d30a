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

// kept are goroutines that libraries never end: fasthttp's once it was used, and those of a proxy that was broken in the
// middle of a message.
var kept = []goleak.Option{
	goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"),
	goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"),
	goleak.IgnoreAnyFunction("github.com/Shopify/toxiproxy/v2.(*ToxicLink).read"),
	goleak.IgnoreAnyFunction("github.com/Shopify/toxiproxy/v2.(*ToxicLink).write"),
	goleak.IgnoreAnyFunction("github.com/Shopify/toxiproxy/v2/toxics.(*ToxicStub).Run"),
}

// Run is [Watch], and fails the run if goroutines are left.
func Run(tests func() int, options ...goleak.Option) int { return check(Watch(tests), options...) }

// Watch runs tests. A hanging test ends the process within two minutes, with its name and a goroutine dump.
func Watch(tests func() int) int {
	ended, watched := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(watched)
		watch(ended)
	}()
	code := tests()
	close(ended)
	<-watched
	return code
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
