package natsd

import (
	"fmt"
	"net"
	"sync"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

// Conn opens an in-process connection, which bypasses the network. It needs the configured credentials, but no TLS. The
// connection ends with the server, and cannot reconnect to another.
func (s *Server) Conn(opts ...nats.Option) (*nats.Conn, error) {
	all := append([]nats.Option{nats.InProcessServer(inProcess{s.srv})}, opts...)
	nc, err := nats.Connect("nats://in-process", all...)
	if err != nil {
		return nil, fmt.Errorf("natsd: connect in process: %w", err)
	}
	return nc, nil
}

type inProcess struct{ srv *server.Server }

func (p inProcess) InProcessConn() (net.Conn, error) {
	conn, err := p.srv.InProcessConn()
	if err != nil {
		return nil, err
	}
	return &pipe{Conn: conn}, nil
}

// pipe is the client's end of an unbuffered pipe. It writes the first PING asynchronously, to avoid a deadlock: the
// client writes CONNECT and PING before it reads, while a server that rejects CONNECT writes its error before it reads
// on. Both would block until the server's 10 s write deadline, and the error would be lost.
type pipe struct {
	net.Conn
	once sync.Once // ensures that only the first PING is written asynchronously
	ping sync.WaitGroup
}

func (p *pipe) Write(b []byte) (n int, err error) {
	async := false
	if string(b) == "PING\r\n" {
		p.once.Do(func() { async = true })
	}
	if !async {
		return p.Conn.Write(b)
	}
	ping := []byte(string(b)) // copy b: Write must not retain it
	p.ping.Go(func() { _, _ = p.Conn.Write(ping) })
	return len(b), nil
}

func (p *pipe) Close() error {
	err := p.Conn.Close()
	p.ping.Wait() // returns quickly, since the pipe is closed
	return err
}
