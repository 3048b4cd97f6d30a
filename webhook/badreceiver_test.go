package webhook_test

import (
	"bufio"
	"compress/gzip"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// rawServer speaks what serve says, once a request's headers have been read if http is set.
func rawServer(t *testing.T, http bool, serve func(net.Conn)) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return serveOn(t, l, func(conn net.Conn) {
		for r := bufio.NewReader(conn); http; {
			if line, err := r.ReadString('\n'); err != nil || line == "\r\n" {
				break
			}
		}
		serve(conn)
	})
}

func serveOn(t *testing.T, l net.Listener, serve func(net.Conn)) string {
	var accepting, wg sync.WaitGroup
	var open []net.Conn
	accepting.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			open = append(open, conn)
			wg.Go(func() { defer conn.Close(); serve(conn) })
		}
	})
	t.Cleanup(func() {
		l.Close()
		accepting.Wait() // a connection that is accepted just now must be closed too
		for _, conn := range open {
			conn.Close()
		}
		wg.Wait()
	})
	return l.Addr().String()
}

// deaf does nothing until the connection is closed.
func deaf(conn net.Conn) {
	for conn.SetDeadline(time.Time{}) == nil {
		time.Sleep(10 * time.Millisecond)
	}
}

func forever(conn net.Conn) { io.Copy(io.Discard, conn) }

func TestBadReceiversEndAsAFailureInTime(t *testing.T) {
	const ok = "HTTP/1.1 200 OK\r\n"
	say := func(text string, then func(net.Conn)) func(net.Conn) {
		return func(conn net.Conn) {
			io.WriteString(conn, text)
			if then != nil {
				then(conn)
			}
		}
	}
	repeat := func(text string, pause time.Duration) func(net.Conn) {
		return func(conn net.Conn) {
			for {
				if _, err := io.WriteString(conn, text); err != nil {
					return
				}
				time.Sleep(pause)
			}
		}
	}
	for name, c := range map[string]struct {
		serve  func(net.Conn)
		silent bool // it does not even read
		want   string
	}{
		"says nothing":              {serve: forever, want: webhook.CodeTimeout},
		"does not read":             {serve: deaf, silent: true, want: webhook.CodeTimeout},
		"hangs up":                  {serve: func(net.Conn) {}, want: webhook.CodeNetwork},
		"begins an answer":          {serve: say(ok, forever), want: webhook.CodeTimeout},
		"drips a body":              {serve: say(ok+"\r\n", repeat("x", 10*time.Millisecond)), want: webhook.CodeTimeout},
		"drips headers":             {serve: say(ok, repeat("X-Y: z\r\n", 10*time.Millisecond)), want: webhook.CodeTimeout},
		"breaks off the body":       {serve: say(ok+"Content-Length: 100\r\n\r\nhalf", nil), want: webhook.CodeNetwork},
		"closes its half":           {serve: say(ok+"Content-Length: 100\r\n\r\nhalf", func(conn net.Conn) { conn.(*net.TCPConn).CloseWrite(); forever(conn) }), want: webhook.CodeNetwork},
		"sends headers without end": {serve: say(ok, repeat("X-Y: "+strings.Repeat("z", 8000)+"\r\n", 0)), want: webhook.CodeNetwork},
		"sends 1 MB of headers":     {serve: say(ok+strings.Repeat("X-Y: "+strings.Repeat("z", 995)+"\r\n", 1000)+"\r\n", forever), want: webhook.CodeNetwork},
		"informs without end":       {serve: repeat("HTTP/1.1 103 Early Hints\r\nX-Y: z\r\n\r\n", 0), want: webhook.CodeNetwork},
		"speaks another protocol":   {serve: say("SSH-2.0-OpenSSH_9.2\r\n", forever), want: webhook.CodeNetwork},
		"switches to another one":   {serve: say("HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n", forever), want: webhook.CodeStatus},
		"sends 10 GB":               {serve: say(ok+"Content-Length: 10737418240\r\n\r\n", repeat(strings.Repeat("x", 1<<20), 0))},
		"sends without end":         {serve: say(ok+"\r\n", repeat(strings.Repeat("x", 1<<20), 0))},
		"sends chunks without end":  {serve: say(ok+"Transfer-Encoding: chunked\r\n\r\n", repeat("5\r\nhello\r\n", 0))},
		"sends a wrong chunk":       {serve: say(ok+"Transfer-Encoding: chunked\r\n\r\nz\r\n", forever), want: webhook.CodeNetwork},
		"answers before it has read": {serve: func(conn net.Conn) {
			conn.Read(make([]byte, 1)) // an answer to nothing would be an error of its own
			say(ok+"Content-Length: 2\r\n\r\nok", forever)(conn)
		}, silent: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := endpoint("http://" + rawServer(t, !c.silent, c.serve) + "/")
			e.RequestTimeout = 500 * time.Millisecond
			if c.want != webhook.CodeTimeout {
				e.RequestTimeout = meshtest.Patience
			}
			event := meshtest.Event("webhook")
			if c.silent && c.want != "" {
				event.Payload = make([]byte, 32<<20) // more than sockets hold
			}
			a := send(t, e, event)
			if got := codeOf(a.Err); got != c.want {
				t.Errorf("code %q, want %q: %v", got, c.want, a.Err)
			}
			if len(a.Answer) > 2<<10 {
				t.Errorf("kept %d bytes of the response, want at most 2 KiB", len(a.Answer))
			}
		})
	}
}

func send(t *testing.T, e webhook.Endpoint, event mesh.Event) *webhook.Attempt {
	t.Helper()
	a, err := webhook.Send(t.Context(), e, webhook.ClientConfig{}, event)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func codeOf(err error) string {
	var coded interface{ ErrorCode() string }
	if errors.As(err, &coded) {
		return coded.ErrorCode()
	}
	return ""
}

func TestNothingIsUnpacked(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Accept-Encoding") != "" {
			t.Error("the client asks for compression")
		}
		w.Header().Set("Content-Encoding", "gzip")
		z := gzip.NewWriter(w)
		io.WriteString(z, strings.Repeat("unpacked ", 100_000))
		z.Close()
	}))
	defer s.Close()
	if a := send(t, endpoint(s.URL), meshtest.Event("webhook")); a.Err != nil || a.Answer == "" || strings.Contains(a.Answer, "unpacked") {
		t.Errorf("got answer %q, error %v; want success with the body still compressed", a.Answer, a.Err)
	}
}

func TestUntrustedCertificateOrStalledHandshakeFails(t *testing.T) {
	t.Parallel()
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	if a := send(t, endpoint(s.URL), meshtest.Event("webhook")); codeOf(a.Err) != webhook.CodeNetwork || !strings.Contains(a.Err.Error(), "certificate") {
		t.Errorf("untrusted certificate: got %v, want a CodeNetwork error about the certificate", a.Err)
	}
	silent := endpoint("https://" + rawServer(t, false, forever))
	silent.ConnectTimeout = 100 * time.Millisecond
	if a := send(t, silent, meshtest.Event("webhook")); codeOf(a.Err) != webhook.CodeTimeout {
		t.Errorf("stalled TLS handshake: got %v, want CodeTimeout", a.Err)
	}
}

func TestRedirectsAreRetriedAndNotFollowed(t *testing.T) {
	t.Parallel()
	other := newReceiver(t, nil)
	for _, status := range []int{301, 302, 303, 307, 308} {
		s := httptest.NewServer(http.RedirectHandler(other.URL+"/new?session=s3cr3t", status))
		a := send(t, endpoint(s.URL), meshtest.Event("webhook"))
		s.Close()
		if permanent := (*mesh.PermanentError)(nil); errors.As(a.Err, &permanent) || codeOf(a.Err) != webhook.CodeStatus ||
			!strings.Contains(a.Err.Error(), "a redirect to "+other.URL+"/new that") {
			t.Errorf("status %d: got %v, want a retryable CodeStatus error that names the redirect target", status, a.Err)
		}
	}
	if n := len(other.all()); n > 0 {
		t.Errorf("the redirect target got %d requests, want none", n)
	}
}

// A server that goes away before it has looked at a request says so, and the request goes to the next connection, with its body.
func TestRequestSurvivesGoAway(t *testing.T) {
	t.Parallel()
	cert := httptest.NewUnstartedServer(nil)
	cert.StartTLS()
	defer cert.Close()
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: cert.TLS.Certificates, NextProtos: []string{"h2"}})
	if err != nil {
		t.Fatal(err)
	}
	var connections atomic.Int32
	bodies := make(chan string, 10)
	address := serveOn(t, l, func(conn net.Conn) {
		n := connections.Add(1)
		io.ReadFull(conn, make([]byte, len(http2.ClientPreface)))
		f := http2.NewFramer(conn, conn)
		f.WriteSettings()
		body := ""
		for {
			frame, err := f.ReadFrame()
			if err != nil {
				return
			}
			switch frame := frame.(type) {
			case *http2.SettingsFrame:
				if !frame.IsAck() {
					f.WriteSettingsAck()
				}
			case *http2.HeadersFrame:
				if n == 1 {
					f.WriteGoAway(0, http2.ErrCodeNo, nil)
				}
			case *http2.DataFrame:
				body += string(frame.Data())
				if frame.StreamEnded() && n > 1 {
					bodies <- body
					var block strings.Builder
					hpack.NewEncoder(&block).WriteField(hpack.HeaderField{Name: ":status", Value: "204"})
					f.WriteHeaders(http2.HeadersFrameParam{StreamID: frame.StreamID, BlockFragment: []byte(block.String()), EndHeaders: true, EndStream: true})
				}
			}
		}
	})
	roots := x509.NewCertPool()
	roots.AddCert(cert.Certificate())
	event := meshtest.Event("webhook")
	a, err := webhook.Send(t.Context(), endpoint("https://"+address), webhook.ClientConfig{TLSConfig: &tls.Config{RootCAs: roots}}, event)
	if err != nil || a.Err != nil || a.Status != 204 {
		t.Fatalf("got error %v, attempt %+v; want status 204", err, a)
	}
	if got := <-bodies; got != string(event.Payload) {
		t.Errorf("body = %q, want %q", got, event.Payload)
	}
}
