package consume

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"jetmesh/internal/engine/traffic"
)

// A batch costs a message of the outcomes stream and a share of a transaction, whatever it holds; an event that comes alone
// is not to wait for others.
func TestOutcomesWaitForOthersInARushOnly(t *testing.T) {
	for name, c := range map[string]struct {
		every time.Duration // an outcome comes
		most  int           // outcomes that come
		room  int           // bytes
		want  int           // outcomes in the first batch
		waits time.Duration // until it is complete
	}{
		"alone":         {0, 1, 1 << 20, 1, outcomeWait},
		"a few":         {time.Millisecond - time.Microsecond, 1000, 1 << 20, 6, outcomeWait},
		"a rush":        {300 * time.Microsecond, 1000, 1 << 20, 167, maxOutcomeWait},
		"its end":       {300 * time.Microsecond, 30, 1 << 20, 30, 3 * outcomeWait},
		"a large rush":  {10 * time.Microsecond, 1000, 1 << 20, maxOutcomeBatch, (maxOutcomeBatch - 1) * 10 * time.Microsecond},
		"small payload": {10 * time.Microsecond, 1000, 5120, 10, 90 * time.Microsecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &outcomeWriter{queue: make(chan settlement), gatherer: traffic.Gatherer{Window: maxOutcomeWait}}
				over := make(chan struct{})
				var handlers sync.WaitGroup
				handlers.Go(func() {
					for range c.most {
						select {
						case w.queue <- settlement{source: "outbox"}:
						case <-over:
							return
						}
						time.Sleep(c.every)
					}
				})
				began := time.Now()
				gathered, open := w.collect(c.room)
				if got, waited := len(gathered[batchKey{source: "outbox"}].outcomes), time.Since(began); got != c.want || waited != c.waits || !open {
					t.Errorf("%d outcomes after %s, want %d after %s", got, waited, c.want, c.waits)
				}
				close(over)
				handlers.Wait()
			})
		})
	}
}

func TestPlainSuccessesGatherUnderSteadyLoad(t *testing.T) {
	for name, c := range map[string]struct {
		every    time.Duration
		patience func(i int) patience
		least    int // batches for 400 outcomes
		most     int
	}{
		"rare":             {30 * time.Millisecond, func(int) patience { return waitsUnderLoad }, 400, 400},
		"steady":           {2600 * time.Microsecond, func(int) patience { return waitsUnderLoad }, 36, 37}, // half of them before the load counts as steady
		"failures in turn": {2600 * time.Microsecond, func(i int) patience { return min(patience(i%4), waitsUnderLoad) }, 95, 200},
		"ordered":          {2600 * time.Microsecond, func(int) patience { return waitsBriefly }, 200, 200},
		"rare, of flows":   {30 * time.Millisecond, func(int) patience { return alwaysWaits }, 200, 200},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &outcomeWriter{queue: make(chan settlement), gatherer: traffic.Gatherer{Window: maxOutcomeWait}}
				go func() {
					defer close(w.queue)
					for i := range 400 {
						w.queue <- settlement{source: "outbox", patience: c.patience(i)}
						time.Sleep(c.every)
					}
				}()
				batches := 0
				for open := true; open; {
					var gathered map[batchKey]*batch
					gathered, open = w.collect(1 << 20)
					batches += len(gathered)
				}
				if batches < c.least || batches > c.most {
					t.Errorf("%d batches, want %d to %d", batches, c.least, c.most)
				}
			})
		})
	}
}
