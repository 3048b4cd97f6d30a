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

// A Receipt is what the receiver has noted about a webhook. Its times are of the conductor's clock, which no fault steps.
type Receipt struct {
	Arrived   time.Time // the first request
	Accepted  time.Time // the first answer 200; zero if there was none
	Successes int
}

// A receiver plays the partners. It keeps its own ledger, and refuses the first request for one webhook in fifty.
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
	} else if receipt.Successes++; receipt.Successes == 1 {
		receipt.Accepted = time.Now()
	}
	r.ledger[hook] = receipt
}

// lacks reports whether an endpoint has yet to accept an event.
func (r *receiver) lacks(consumer, eventID string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range endpoints {
		if e.consumer == consumer && r.ledger[Webhook{e.name, eventID}].Successes == 0 {
			return true
		}
	}
	return false
}
