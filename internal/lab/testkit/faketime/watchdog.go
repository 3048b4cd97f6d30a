package faketime

import (
	"fmt"
	"os"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// patience is how many real seconds one fake second may take. It is generous, since all work takes no fake time.
var patience = 60

// exitStandstill is the exit code of a process whose clock has stopped without a deadlock.
const exitStandstill = 3

// A watchdog ends the process if the bubble's clock stops.
type watchdog struct{ moved atomic.Bool }

// beat notes each fake second. It must be called inside the bubble.
func (w *watchdog) beat() (stop func()) {
	return everySecond(func() { w.moved.Store(true) })
}

// watch must be called outside the bubble. It counts its own ticks, so that a suspended process does not fail.
func (w *watchdog) watch(test string) (stop func()) {
	var still, blocked int
	return everySecond(func() {
		still++
		if w.moved.Swap(false) {
			still = 0
		}
		blocked++
		if still < 3 || !waitOnlyForMutexes() {
			blocked = 0
		}
		deadlocked := blocked >= 3 // one look may meet a mutex that is just being handed on
		if still >= patience || deadlocked {
			fmt.Printf("faketime: the clock of %s has stood still for %d real seconds. It moves only when every goroutine waits "+
				"for a timer, channel, Cond or WaitGroup of the test. These do not:\n\n%s\n", test, still, clockStoppers())
			if deadlocked {
				os.Exit(1)
			}
			os.Exit(exitStandstill)
		}
	})
}

func everySecond(do func()) (stop func()) {
	tick, done := time.NewTicker(time.Second), make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-tick.C:
				do()
			case <-done:
				return
			}
		}
	})
	return func() { close(done); wg.Wait() }
}

// clockStoppers returns the stacks of the bubble's goroutines that are not durably blocked.
func clockStoppers() string {
	buf := make([]byte, 64<<20)
	var found []string
	for stack := range strings.SplitSeq(string(buf[:runtime.Stack(buf, true)]), "\n\n") {
		if state, _, _ := strings.Cut(stack, "\n"); strings.Contains(state, "synctest bubble") && !strings.Contains(state, "(durable)") {
			found = append(found, stack)
		}
	}
	return strings.Join(found, "\n\n")
}

// waitOnlyForMutexes reports that only waits for mutexes stop the clock. If that lasts, a mutex's holder waits for the clock.
func waitOnlyForMutexes() bool {
	stoppers := clockStoppers()
	return stoppers != "" && len(mutexWaiter.FindAllString(stoppers, -1)) == strings.Count(stoppers, "\n\n")+1
}

var mutexWaiter = regexp.MustCompile(`(?m)^goroutine \d+ \[sync\.(RW)?Mutex`)
