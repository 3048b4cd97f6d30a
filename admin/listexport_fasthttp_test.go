//go:build full

package admin_test

import (
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/valyala/fasthttp"
	"github.com/valyala/fasthttp/fasthttpadaptor"

	"jetmesh/internal/lab/testkit/meshtest"
)

// A countedResponse counts the bytes that a handler has passed to its server.
type countedResponse struct {
	http.ResponseWriter
	written *atomic.Int64
}

func (c countedResponse) Write(p []byte) (int, error) {
	c.written.Add(int64(len(p)))
	return c.ResponseWriter.Write(p)
}

func (c countedResponse) Unwrap() http.ResponseWriter { return c.ResponseWriter }

// The adaptor keeps a response in memory until the handler flushes.
func TestExportIsStreamedBehindFasthttpsAdaptor(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	s := serve(t, env)
	const events, payload = 200, 200_000
	if _, err := env.Pool.Exec(t.Context(), `insert into mesh.outbox (id, consumer, event_type, aggregate_type, aggregate_id, payload, content_type, trace_id)
		select gen_random_uuid(), 'c', 't', 'a', '1', repeat('x', $2)::bytea, 'text/plain', 't' from generate_series(1, $1::int)`, events, payload); err != nil {
		t.Fatal(err)
	}
	var written atomic.Int64
	h := s.admin.Handler(prefix)
	host := &fasthttp.Server{Handler: fasthttpadaptor.NewFastHTTPHandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(countedResponse{w, &written}, r)
	})}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- host.Serve(l) }()
	t.Cleanup(func() { _ = host.Shutdown(); l.Close(); <-ended })

	r, err := http.NewRequestWithContext(t.Context(), "GET", "http://"+l.Addr().String()+prefix+base+"/events/export?format=jsonl&payloads=true", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+s.token)
	r.Close = true
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	early := written.Load() // the sockets' buffers bound it, since the client has not read yet
	total, err := io.Copy(io.Discard, response.Body)
	t.Logf("%d of %d bytes were written before the response began", early, total)
	if err != nil || total < events*payload || early > total/2 {
		t.Errorf("got %d bytes, %d of them written before the response began, and %v; want a stream of all events", total, early, err)
	}
}
