package health

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/netutil"
)

// ServeHTTP answers by the last element of the path, so that the monitor can be mounted below any prefix.
func (m *Monitor) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "method not allowed", http.StatusMethodNotAllowed)
		return
	}
	status, body := http.StatusOK, Alive
	switch strings.ToLower(path.Base(r.URL.Path)) {
	case "metrics":
		m.metrics.ServeHTTP(w, r)
		return
	case "livez":
	case "readyz":
		status, body = m.Checker.Readyz()
	default:
		status = http.StatusNotFound
		body = "not found: try metrics, livez or readyz\n"
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, body) // fails only if the client has gone
}

// Listen binds the address. For "" or "none" it does nothing.
func (m *Monitor) Listen(address string) (err error) {
	if address != "" && address != "none" {
		m.listener, err = net.Listen("tcp", address)
	}
	return err
}

// URL returns the URL of the metrics, or "" if the monitor is not listening.
func (m *Monitor) URL() string {
	if m.listener == nil {
		return ""
	}
	return "http://" + m.listener.Addr().String() + "/metrics"
}

// ServeDuring serves metrics and probes while work runs, and returns work's error.
func (m *Monitor) ServeDuring(ctx context.Context, work func(context.Context) error) error {
	if m.listener == nil {
		return work(ctx)
	}
	// The limits are tight, because probes and scrapers send only a few requests a minute.
	server := &http.Server{Handler: m, ReadTimeout: 5 * time.Second, WriteTimeout: 10 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: 4 << 10}
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := server.Serve(netutil.LimitListener(m.listener, 64)); !errors.Is(err, http.ErrServerClosed) {
			m.Checker.Logger.Error().Err(err).Msg("the server for metrics and probes has stopped")
		}
	})
	err := work(ctx)
	stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	if server.Shutdown(stopping) != nil {
		server.Close()
	}
	serving.Wait()
	return err
}
