//go:build soak

package endpoints_test

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
)

var (
	manyRounds = flag.Int("rounds", 3, "of the benchmark of many endpoints, each with and without sick ones")
	manyPhase  = flag.Duration("phase", 20*time.Second, "length of each half of a round")
)

// The benchmark of docs/developers/development.md. It needs an idle machine. Latency is from before the write to the request's arrival. A tenth of the events
// go to the 100 endpoints that fall sick, ten times their share.
func TestSoakTenThousandEndpoints(t *testing.T) {
	const many, sick, perSecond, perWrite = 10_000, 100, 500, 5
	f := newFixture(t)
	var mu sync.Mutex
	var took []time.Duration
	var outage atomic.Pointer[chan struct{}] // closed when it ends
	p := newPartners(t, func(_ http.ResponseWriter, r *http.Request, body string) bool {
		n, _ := strconv.Atoi(r.URL.Path[1:])
		switch over := outage.Load(); {
		case n >= sick:
			written, _ := strconv.ParseInt(body, 10, 64)
			mu.Lock()
			defer mu.Unlock()
			took = append(took, time.Since(time.Unix(0, written)))
		case over == nil:
		case n%2 == 0:
			return false
		default:
			select {
			case <-*over:
			case <-r.Context().Done():
				return false
			}
		}
		return true
	})
	child := f.runChild()
	f.awaitRunners(1)
	var creating errgroup.Group
	creating.SetLimit(8)
	began := time.Now()
	for i := range many {
		creating.Go(func() error {
			name := strconv.Itoa(i)
			e, err := f.registry.Create(t.Context(), endpoints.Endpoint{Name: name, Tenant: name, Types: []string{"order.created"}, Settings: settings(p.URL + "/" + name)}, "ann")
			if err != nil {
				return err
			}
			return hookqueue.Of(f.m).Register(t.Context(), endpoints.SubscriptionOf(e.ID), e.Consumers)
		})
	}
	if err := creating.Wait(); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d endpoints made in %s", many, time.Since(began).Round(time.Second))

	sent := 0
	phase := func(name string, length time.Duration) (p99 time.Duration) {
		began, healthy, events := time.Now(), 0, int(length.Seconds()*perSecond)
		for i := 0; i < events; i += perWrite {
			time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / perSecond)))
			var batch []mesh.Event
			for range perWrite {
				sent++
				to := sent / 10 % sick
				if sent%10 != 0 {
					to = sick + (sent-sent/10)%(many-sick)
					healthy++
				}
				batch = append(batch, numbered(int(time.Now().UnixNano()), strconv.Itoa(sent), map[string]string{"tenant": strconv.Itoa(to)}))
			}
			f.Write(batch...)
		}
		rate := float64(events) / time.Since(began).Seconds()
		meshtest.Await(t, "all events of the healthy endpoints", func() bool { mu.Lock(); defer mu.Unlock(); return len(took) >= healthy })
		mu.Lock()
		defer mu.Unlock()
		slices.Sort(took)
		p99 = took[len(took)*99/100]
		t.Logf("%-8s %.0f events/s, median %s, p99 %s", name, rate, took[len(took)/2].Round(10*time.Microsecond), p99.Round(10*time.Microsecond))
		took = nil
		return p99
	}
	phase("warm-up", 3*time.Second)
	var ratios []float64
	for range *manyRounds {
		well, over := phase("all well", *manyPhase), make(chan struct{})
		outage.Store(&over)
		ratios = append(ratios, float64(phase("100 sick", *manyPhase))/float64(well))
		outage.Store(nil)
		close(over)
		f.awaitEmpty()
	}
	arrived := 0
	for i := range many {
		arrived += len(p.bodies(strconv.Itoa(i)))
	}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", child.Pid))
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	kib, _ := strconv.Atoi(strings.Fields(peak)[0])
	slices.Sort(ratios)
	t.Logf("%d of %d events arrived; peak memory %d MB; p99 ratios %.2f", arrived, sent, kib*1024/1e6, ratios)
	if arrived != sent || kib*1024 > 200e6 || ratios[len(ratios)/2] > 1.2 {
		t.Error("want every event once, less than 200 MB, and a median ratio of at most 1.2")
	}
}
