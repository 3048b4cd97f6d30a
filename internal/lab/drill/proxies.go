//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	toxiproxy "github.com/Shopify/toxiproxy/v2"
	"github.com/rs/zerolog"

	"jetmesh/internal/devserver/freeport"
)

// A link is the proxy between one process and one server.
type link struct {
	faults sync.Mutex // one fault at a time
	proxy  *toxiproxy.Proxy
}

// newLink starts a proxy on a free port. The proxy keeps that port across faults.
func newLink(name, upstream string) (*link, error) {
	server := toxiproxy.NewServer(toxiproxy.NewMetricsContainer(nil), zerolog.Nop())
	var err error
	for range 5 { // another program may take the free port before the proxy listens on it
		l := &link{proxy: toxiproxy.NewProxy(server, name, net.JoinHostPort("127.0.0.1", strconv.Itoa(freeport.Take())), upstream)}
		if err = l.proxy.Start(); err == nil {
			return l, nil
		}
	}
	return nil, fmt.Errorf("drill: proxy %s: %w", name, err)
}

func (l *link) address() string { return l.proxy.Listen }

// cut closes the connections, and refuses new connections until restore is called.
func (l *link) cut() { l.proxy.Stop() }

// hang drops traffic until restore is called.
func (l *link) hang() error {
	return l.addToxic(`{"type": "timeout", "stream": "%s", "attributes": {"timeout": 0}}`)
}

// slow delays traffic until restore is called.
func (l *link) slow(by time.Duration) error {
	ms := by.Milliseconds()
	return l.addToxic(`{"type": "latency", "stream": "%s", "attributes": {` + fmt.Sprintf(`"latency": %d, "jitter": %d}}`, ms/2, ms/4))
}

// addToxic adds a Toxiproxy toxic in both directions. The %s in form is replaced with the direction.
func (l *link) addToxic(form string) error {
	for _, direction := range []string{"upstream", "downstream"} {
		if _, err := l.proxy.Toxics.AddToxicJson(strings.NewReader(fmt.Sprintf(form, direction))); err != nil {
			return fmt.Errorf("drill: proxy %s: %w", l.proxy.Name, err)
		}
	}
	return nil
}

// restore ends the link's fault. If stuck data blocks the removal of a toxic, it closes the connections.
func (l *link) restore() error {
	removed := make(chan struct{})
	go func() {
		defer close(removed)
		l.proxy.Toxics.ResetToxics(context.Background())
	}()
	select {
	case <-removed:
	case <-time.After(10 * time.Second):
		l.proxy.Stop()
		<-removed
	}
	// A forked child briefly holds copies of our sockets, and so keeps the port in use.
	for began := time.Now(); ; time.Sleep(time.Millisecond) {
		err := l.proxy.Start()
		if err == nil || err == toxiproxy.ErrProxyAlreadyStarted {
			return nil
		}
		if !errors.Is(err, syscall.EADDRINUSE) || time.Since(began) > 10*time.Second {
			return fmt.Errorf("drill: proxy %s: %w", l.proxy.Name, err)
		}
	}
}

func (l *link) close() { l.proxy.Stop() }
