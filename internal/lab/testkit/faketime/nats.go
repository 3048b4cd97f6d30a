package faketime

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/natstest"
)

// Server is a NATS server inside the bubble. Its clients can reconnect after a restart.
type Server struct {
	tb      testing.TB
	cfg     natsd.Config
	running atomic.Pointer[instance]
	conns   sync.Map // by net.Conn
}

type instance struct {
	*natsd.Server
	nats.InProcessConnProvider
}

// NATS runs a server until the test ends. cfg is as in [natstest.Run], but the server listens on no port.
func NATS(tb testing.TB, cfg natsd.Config) *Server {
	tb.Helper()
	mustBeActive(tb)
	cfg = natstest.WithDefaults(tb, cfg)
	cfg.DontListen = true
	s := &Server{tb: tb, cfg: cfg}
	s.Start()
	tb.Cleanup(s.Stop)
	return s
}

// Start starts a stopped server again. It finds its streams in the StoreDir, unless the test has removed that.
func (s *Server) Start() {
	s.tb.Helper()
	server, err := natsd.Start(s.cfg)
	if err != nil {
		s.tb.Fatalf("faketime: %v", err)
	}
	started := &instance{Server: server}
	// natsd shows its dialer only to the options of a connection.
	_, _ = server.Conn(func(o *nats.Options) error {
		started.InProcessConnProvider = o.InProcessServer
		return errors.ErrUnsupported
	})
	s.running.Store(started)
}

// Stop shuts the server down, if it runs.
func (s *Server) Stop() {
	if server := s.running.Swap(nil); server != nil {
		// A server that shuts down keeps the subscriptions of its closed clients, and redelivers to them without a pause.
		// That would stop the clock, so the clients leave first.
		for conn := range s.conns.Range {
			_ = conn.(net.Conn).Close()
		}
		s.conns.Clear()
		time.Sleep(time.Millisecond)
		if err := server.Stop(); err != nil {
			s.tb.Errorf("faketime: %v", err)
		}
	}
}

// Conn opens a connection, which reconnects for as long as it takes. It is closed when the test ends.
func (s *Server) Conn(opts ...nats.Option) *nats.Conn {
	s.tb.Helper()
	nc, err := nats.Connect("nats://in-process", append([]nats.Option{nats.InProcessServer(s), nats.MaxReconnects(-1)}, opts...)...)
	if err != nil {
		s.tb.Fatalf("faketime: connect to NATS: %v", err)
	}
	s.tb.Cleanup(nc.Close)
	return nc
}

// InProcessConn implements [nats.InProcessConnProvider].
func (s *Server) InProcessConn() (net.Conn, error) {
	server := s.running.Load()
	if server == nil {
		return nil, errors.New("faketime: the NATS server is stopped")
	}
	conn, err := server.InProcessConn()
	if err == nil {
		s.conns.Store(conn, nil)
	}
	return conn, err
}
