//go:build full

package saga_test

import (
	"context"
	"sync"
	"testing"

	"jetmesh/saga"
)

// An executor stands still at each point until a relay has ended its saga, and goes on: it changes nothing, calls nobody to effect,
// and its caller is told the truth.
func TestExecutorThatStoodStillChangesNothing(t *testing.T) { // not parallel: it sets the fault point
	w := newWorld(t)
	x, r := w.executor(), w.relay()
	for _, fail := range []string{"", "rule"} {
		for at, reached := 1, true; reached; at++ {
			o := w.order(fail, ok, ok)
			stood, goOn := make(chan string, 1), make(chan struct{})
			var mu sync.Mutex
			points := 0
			saga.SetFaultPoint(func(name string) {
				mu.Lock()
				points++
				here := points == at
				mu.Unlock()
				if here {
					stood <- name
					<-goOn
				}
			})
			ended := make(chan error, 1)
			go func() {
				_, err := execute(context.Background(), x, o)
				ended <- err
			}()
			select {
			case point := <-stood:
				w.expireFree()
				if _, err := r.RunOnce(t.Context()); err != nil {
					t.Fatal(err)
				}
				header := query[string](w, `select coalesce((select row(h)::text from mesh.saga h where name = $1), '')`, o.ID)
				outcome := query[string](w, `select coalesce((select outcome from mesh.saga where name = $1), '')`, o.ID)
				close(goOn)
				err := <-ended
				if outcome == saga.OutcomeCompensated {
					checked("epoch-fence")
					if after := query[string](w, `select row(h)::text from mesh.saga h where name = $1`, o.ID); after != header {
						t.Errorf("invariant epoch-fence: at %s (%d) the header went from %s to %s", point, at, header, after)
					}
				}
				w.toTheEnd(r)
				s := w.check(o, told(err))
				if outcome == saga.OutcomeCompensated && s.outcome != outcome {
					t.Errorf("at %s: it was compensated, and is %s", point, s.outcome)
				}
			case err := <-ended:
				reached = false
				close(goOn)
				w.check(o, told(err))
			}
			saga.SetFaultPoint(nil)
		}
	}
}

// expireFree lets leases end. The row that a business transaction holds cannot be changed, and is not taken by a relay either.
func (w *world) expireFree() {
	w.t.Helper()
	w.exec(`with open as (select id from mesh.saga where outcome in ('running', 'aborting') for update skip locked)
		update mesh.saga h set due_at = now() - interval '1 second' from open where h.id = open.id`)
}

// Two relays and the executor's own rollback meet: the steps may be compensated more than once, at once, and the saga ends once.
//
//test:race
func TestRelaysAndALiveRollbackAtOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	x := w.executor()
	relays := []*saga.Relay{w.relay(), w.relay()}
	var wg sync.WaitGroup
	stop := make(chan struct{})
	for _, r := range relays {
		wg.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				w.exec(`with open as (select id from mesh.saga where outcome in ('running', 'aborting') and attempts < 3 for update skip locked)
					update mesh.saga h set due_at = now() - interval '1 second' from open where h.id = open.id`)
				if _, err := r.RunOnce(context.Background()); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	var orders []*order
	var tolds []string
	for range 8 {
		for _, fail := range []string{"", "rule"} {
			o := w.order(fail, ok, ok)
			_, err := execute(t.Context(), x, o)
			orders = append(orders, o)
			tolds = append(tolds, told(err))
		}
	}
	close(stop)
	wg.Wait()
	w.toTheEnd(relays[0])
	for i, o := range orders {
		w.check(o, tolds[i])
	}
}
