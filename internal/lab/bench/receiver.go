package bench

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"jetmesh/webhook"
)

// A receiver is a local HTTP server for webhooks. It responds at once, except that a turn can make tenthPath hang.
type receiver struct {
	url    string
	server http.Server
	served chan error
	began  time.Time
	turn   atomic.Pointer[receiverTurn]
}

// receiverTurn holds the requests of one measurement.
type receiverTurn struct {
	hangs bool // requests to tenthPath get no response until the turn is over
	over  chan struct{}

	count       atomic.Int64 // requests to all paths except tenthPath
	first, last atomic.Int64 // arrival of the first and the latest counted request, in ns since receiver.began

	mu      sync.Mutex
	headers []string // header names of the first request
	err     error    // result of verifying the first request's signature
}

const (
	tenthPath     = "/tenth" // requests to this path are not counted
	webhookSecret = "a secret of 32 bytes for the bench"
)

func startReceiver() (*receiver, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listen for webhooks: %w", err)
	}
	r := &receiver{url: "http://" + l.Addr().String(), served: make(chan error, 1), began: time.Now()}
	r.begin(false)
	r.server.Handler = http.HandlerFunc(r.receive)
	go func() { r.served <- r.server.Serve(l) }()
	return r, nil
}

func (r *receiver) stop() error {
	r.begin(false)
	err := r.server.Close()
	if served := <-r.served; !errors.Is(served, http.ErrServerClosed) {
		err = errors.Join(err, served)
	}
	return err
}

// begin starts a new turn, and releases the hanging requests of the previous turn.
func (r *receiver) begin(hangs bool) *receiverTurn {
	t := &receiverTurn{hangs: hangs, over: make(chan struct{})}
	if before := r.turn.Swap(t); before != nil {
		close(before.over)
	}
	return t
}

func (r *receiver) receive(_ http.ResponseWriter, req *http.Request) {
	t := r.turn.Load()
	if req.URL.Path == tenthPath {
		io.Copy(io.Discard, req.Body)
		if t.hangs {
			select {
			case <-t.over:
			case <-req.Context().Done():
			}
		}
		return
	}
	now := max(int64(time.Since(r.began)), 1)
	if t.first.CompareAndSwap(0, now) {
		t.check(req)
	} else {
		io.Copy(io.Discard, req.Body)
	}
	t.last.Store(now)
	t.count.Add(1)
}

func (t *receiverTurn) check(req *http.Request) {
	_, err := webhook.Verify(req, webhookSecret)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.headers = slices.Sorted(maps.Keys(req.Header))
	t.err = err
}

// rate returns the counted requests per second.
func (t *receiverTurn) rate() (float64, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err != nil {
		return 0, fmt.Errorf("the receiver refuses a signature: %w", t.err)
	}
	return perSecond(int(t.count.Load()), time.Duration(t.last.Load()-t.first.Load())), nil
}
