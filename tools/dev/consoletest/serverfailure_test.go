//go:build full

package consoletest

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// What was read stays on the page, and says how old it is, however the server fails. It goes on by itself.
//
//test:slow
func TestServerFailsAndComesBack(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("mail", "receipt.requested"), (&mailServer{}).send))
	id := env.Write(receipt(1, mesh.NoRetries))[0].Row.ID
	env.AwaitStatus(id, "failed")

	target, err := url.Parse(serve(t, env).base)
	if err != nil {
		t.Fatal(err)
	}
	var gate sync.RWMutex // holds requests back
	var mood atomic.Value
	mood.Store("")
	calm := make(chan struct{}, 1000)
	proxy := httputil.NewSingleHostReverseProxy(target)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		gate.RLock()
		now := mood.Load()
		gate.RUnlock()
		switch now {
		case "broken":
			http.Error(w, "<h1>Bad gateway</h1>", http.StatusBadGateway)
			return
		case "gone":
			panic(http.ErrAbortHandler)
		case "slow":
			select {
			case <-calm:
			case <-r.Context().Done():
				return
			}
		}
		proxy.ServeHTTP(w, r)
	}))
	defer front.Close()

	b := newTab(t, front.URL, desk)
	b.open("/events")
	b.sees("O-70001")
	for _, m := range []string{"broken", "gone"} {
		mood.Store(m)
		b.sees("This data is")
		b.sees("O-70001")
		func() {
			gate.Lock() // an answer to the page's own next question would take the button away
			defer gate.Unlock()
			mood.Store("")
			b.press("Try again")
		}()
		b.gone("This data is")
	}

	mood.Store("slow") // an answer that does not come makes no second question
	b.press("Events")
	b.sees("O-70001")
	mood.Store("")
	for range cap(calm) {
		calm <- struct{}{}
	}
	b.open("/events/" + id)
	b.press("Replay")
	mood.Store("broken")
	b.confirm("Replay")
	b.sees("502")
	mood.Store("")
	b.confirm("Replay")
	b.sees("Replayed")
	meshtest.Await(t, "one replay", func() bool { row, _ := env.Row(id); return row.Status != "failed" || row.Generation == 1 })
}
