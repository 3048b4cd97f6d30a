package leaktest

import (
	"fmt"
	"os"
	"time"

	"go.uber.org/goleak"

	"jetmesh/internal/lab/testkit/tier"
)

// exitTimeout is how long goroutines may take to exit after the tests. It is generous for busy machines, and only a run
// that leaks waits this long.
const exitTimeout = time.Minute

// ignored lists goroutines that libraries never stop: fasthttp's, once it has been used, those of a toxiproxy link
// that was cut in the middle of a message, and those of a store that a NATS server has created while it was shutting down.
var ignored = []goleak.Option{
	goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"),
	goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"),
	goleak.IgnoreAnyFunction("github.com/Shopify/toxiproxy/v2.(*ToxicLink).read"),
	goleak.IgnoreAnyFunction("github.com/Shopify/toxiproxy/v2.(*ToxicLink).write"),
	goleak.IgnoreAnyFunction("github.com/Shopify/toxiproxy/v2/toxics.(*ToxicStub).Run"),
	goleak.IgnoreAnyFunction("github.com/nats-io/nats-server/v2/server.(*fileStore).flushStreamStateLoop"),
	goleak.IgnoreAnyFunction("github.com/nats-io/nats-server/v2/server/ats.Register.func1"),
}

// Run is like [Watch], and also fails the run if goroutines remain after the tests.
func Run(tests func() int, options ...goleak.Option) int { return check(Watch(tests), options...) }

// Watch runs tests within the limits of their [tier].
// A hanging test ends the process within two minutes, with its name and a goroutine dump.
func Watch(tests func() int) int {
	tier.Start()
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
	for deadline := time.Now().Add(exitTimeout); ; {
		err := goleak.Find(append(options, ignored...)...)
		if err == nil {
			return 0
		}
		if time.Now().After(deadline) {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
	}
}
