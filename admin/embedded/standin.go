package embedded

import (
	"encoding/json"
	"net"
	"net/http"
	"sync"
	"time"

	"jetmesh/admin/internal/problem"
)

// A standIn answers on the console's port while the instance waits for an operator.
type standIn struct {
	server  *http.Server
	console *net.TCPListener
	serving sync.WaitGroup
}

// start does nothing if there is no console, or the stand-in runs.
func (s *standIn) start(console net.Listener) {
	if console == nil || s.server != nil {
		return
	}
	s.console = console.(*net.TCPListener)
	s.server = &http.Server{Handler: http.HandlerFunc(answerWaiting), ReadHeaderTimeout: 15 * time.Second}
	s.serving.Go(func() { _ = s.server.Serve(borrowed{s.console}) }) // it ends with an error only
}

// stop leaves the port open for the console.
func (s *standIn) stop() {
	if s.server == nil {
		return
	}
	_ = s.server.Close()
	s.serving.Wait()
	_ = s.console.SetDeadline(time.Time{}) // fails only on a closed listener
}

// Closing a borrowed listener only interrupts Accept.
type borrowed struct{ *net.TCPListener }

func (b borrowed) Close() error { return b.SetDeadline(time.Now()) }

// answerWaiting leaves out the cause, since it checks no token.
func answerWaiting(w http.ResponseWriter, _ *http.Request) {
	p := problem.New(http.StatusServiceUnavailable, problem.CodeUnavailable,
		"the service waits for an operator: run the command in its log, such as `jetmesh outbox adopt`")
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(p.Status)
	_ = json.NewEncoder(w).Encode(p.Problem) // the client has gone
}
