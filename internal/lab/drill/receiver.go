//go:build unix

package drill

import (
	"fmt"
	"hash/fnv"
	"net/http"
	"strings"
	"sync"
	"time"

	"jetmesh/internal/lab/drill/workload"
)

// An endpoint is a webhook endpoint of the drill. Its name is also its path at the receiver.
type endpoint struct {
	name, consumer string
	ordered        bool
}

var endpoints = []endpoint{
	{"plain", workload.Plain, false},
	{"ordered-1", workload.Ordered, true},
	{"ordered-2", workload.Ordered, true},
}

// A Webhook is one event at one endpoint.
type Webhook struct{ Endpoint, EventID string }

// A Receipt records the requests for one webhook. Its times come from the drill's own clock, which faults never change.
type Receipt struct {
	Arrived   time.Time // the first request
	Accepted  time.Time // the first 200 response; zero if there was none
	Successes int
	Last      time.Time // the last 200 response
}

// A receiver is the HTTP server behind all endpoints. It records every webhook, and fails the first request for one
// webhook in fifty.
type receiver struct {
	mu     sync.Mutex
	ledger map[Webhook]Receipt
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	hook := Webhook{strings.TrimPrefix(req.URL.Path, "/"), req.Header.Get("Webhook-Event-Id")}
	hash := fnv.New32a()
	fmt.Fprint(hash, hook)
	r.mu.Lock()
	defer r.mu.Unlock()
	receipt, seen := r.ledger[hook]
	if !seen {
		receipt.Arrived = time.Now()
	}
	if !seen && hash.Sum32()%50 == 0 {
		w.WriteHeader(http.StatusInternalServerError)
	} else {
		receipt.Successes++
		receipt.Last = time.Now()
		if receipt.Successes == 1 {
			receipt.Accepted = receipt.Last
		}
	}
	r.ledger[hook] = receipt
}

// isMissing reports whether any endpoint of the consumer has not yet accepted the event.
func (r *receiver) isMissing(consumer, eventID string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range endpoints {
		if e.consumer == consumer && r.ledger[Webhook{e.name, eventID}].Successes == 0 {
			return true
		}
	}
	return false
}
