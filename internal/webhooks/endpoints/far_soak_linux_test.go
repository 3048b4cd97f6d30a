//go:build soak

package endpoints_test

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/bench/delay"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/internal/webhooks/hookqueue"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// runFar is run with a distant NATS server.
func (f *fixture) runFar(roundTrip time.Duration) (stop func()) {
	f.t.Helper()
	proxy, url, err := delay.NATS(f.roles.URL(mesh.RoleWebhook), roundTrip)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(proxy.Close)
	nc, err := mesh.Connect(url)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(nc.Close)
	r, err := endpoints.NewRunner(endpoints.RunnerConfig{Conn: nc, Mesh: mesh.Config{Logger: f.Log}, Client: webhook.ClientConfig{AllowedHosts: []string{"127.0.0.1"}}})
	if err != nil {
		f.t.Fatal(err)
	}
	return f.Run("distant runner of endpoints", r.Run)
}

// drainRate is the events per second at which an owner, or an endpoint with a queue, sends its backlog from 30 ms away.
// The time runs from the first request to the last.
func drainRate(t *testing.T, queued bool, aggregates int, answer time.Duration) float64 {
	const events = 900
	f := newFixture(t)
	var mu sync.Mutex
	var first, last time.Time
	p := newPartners(t, func(http.ResponseWriter, *http.Request, string) bool {
		time.Sleep(answer)
		mu.Lock()
		defer mu.Unlock()
		last = time.Now()
		if first.IsZero() {
			first = last
		}
		return true
	})
	e := f.queued(p, endpoints.Endpoint{Name: "far", Ordered: aggregates > 0, Owner: !queued})
	name := endpoints.SubscriptionOf(e.ID)
	if _, err := engine.Of(f.m).Registry.PauseSubscription(t.Context(), name, time.Now().Add(time.Hour), ""); err != nil {
		t.Fatal(err)
	}
	stop := f.run()
	var backlog []mesh.Event
	for i := range events {
		backlog = append(backlog, numbered(i, strconv.Itoa(i%max(aggregates, 1)), nil))
	}
	f.Write(backlog...)
	meshtest.Await(t, "the backlog", func() bool {
		depths, _ := hookqueue.Of(f.m).Depths(t.Context(), "*")
		s, err := engine.Of(f.m).Registry.Subscription(t.Context(), name)
		return depths.Waiting[name] == events || err == nil && s.Lag() == events
	})
	stop()
	if _, err := engine.Of(f.m).Registry.ResumeSubscription(t.Context(), name); err != nil {
		t.Fatal(err)
	}
	stop = f.runFar(30 * time.Millisecond)
	for end := time.Now().Add(20 * time.Second); len(p.bodies("far")) < events && time.Now().Before(end); {
		time.Sleep(20 * time.Millisecond)
	}
	mu.Lock()
	sent, took := len(p.bodies("far")), last.Sub(first)
	if sent < events {
		took = time.Since(first)
	}
	mu.Unlock()
	stop()
	return float64(sent) / took.Seconds()
}

// The benchmark of docs/developers/development.md. It needs an idle machine. Zero aggregates stand for an unordered endpoint.
func TestSoakQueueKeepsUpWithADurableFarFromNATS(t *testing.T) {
	for _, c := range []struct {
		aggregates int
		answer     time.Duration
	}{{1, 2 * time.Millisecond}, {3, 15 * time.Millisecond}, {100, 30 * time.Millisecond}, {0, 30 * time.Millisecond}, {3, 0}} {
		t.Run(fmt.Sprintf("%d aggregates, answers in %s", c.aggregates, c.answer), func(t *testing.T) {
			durable, queue := drainRate(t, false, c.aggregates, c.answer), drainRate(t, true, c.aggregates, c.answer)
			t.Logf("durable %.0f/s, queue %.1f/s, ratio %.2f", durable, queue, queue/durable)
			if c.answer > 0 && queue < 0.8*durable { // without a wait the processor is the limit
				t.Error("want a ratio of at least 0.8")
			}
		})
	}
}

func TestSoakFortyHangingEndpointsFitTheMemoryLimit(t *testing.T) {
	for _, ordered := range []bool{false, true} {
		t.Run(fmt.Sprint("ordered ", ordered), func(t *testing.T) {
			f := newFixture(t)
			var hanging atomic.Int32
			p := newPartners(t, func(_ http.ResponseWriter, r *http.Request, _ string) bool {
				hanging.Add(1)
				<-r.Context().Done()
				return false
			})
			for i := range 40 {
				e := f.create(endpoints.Endpoint{Name: strconv.Itoa(i), Ordered: ordered, Settings: settings(p.URL + "/hangs")})
				if err := f.registry.Place(t.Context(), &e); err != nil {
					t.Fatal(err)
				}
			}
			child := f.runChild()
			for i := range 50 {
				e := numbered(i, strconv.Itoa(i%25), nil)
				e.Payload = bytes.Repeat([]byte("1"), 400_000)
				f.Write(e)
			}
			time.Sleep(20 * time.Second) // beyond the first timeouts
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", child.Pid))
			_, peak, _ := strings.Cut(string(status), "VmHWM:")
			kib, _ := strconv.Atoi(strings.Fields(peak)[0])
			t.Logf("%d requests, peak memory %d MiB", hanging.Load(), kib>>10)
			if kib>>10 > 350 {
				t.Error("want at most 350 MiB")
			}
		})
	}
}
