package webhook_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	"jetmesh/webhook"
)

// nameServer answers questions for IPv4 addresses with one set after the other, the last one for ever.
func nameServer(t *testing.T, answers ...[][4]byte) *net.Resolver {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	t.Cleanup(func() { conn.Close(); <-done })
	go func() {
		defer close(done)
		packet := make([]byte, 4096)
		for asked := 0; ; {
			n, from, err := conn.ReadFrom(packet)
			if err != nil {
				return
			}
			var m dnsmessage.Message
			if err := m.Unpack(packet[:n]); err != nil || len(m.Questions) != 1 {
				continue
			}
			q := m.Questions[0]
			m.Response = true
			m.Additionals = nil
			if q.Type == dnsmessage.TypeA {
				for _, ip := range answers[min(asked, len(answers)-1)] {
					m.Answers = append(m.Answers, dnsmessage.Resource{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: ip}})
				}
				asked++
			}
			if answer, err := m.Pack(); err == nil {
				conn.WriteTo(answer, from)
			}
		}
	}()
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "udp", conn.LocalAddr().String())
	}}
}

var public, loopback = [4]byte{93, 184, 216, 34}, [4]byte{127, 0, 0, 1}

func TestHostThatTurnsOutToBeThisMachineIsNotReached(t *testing.T) {
	for name, c := range map[string]struct {
		answers [][][4]byte
		allowed []string
		want    int32 // requests that arrive, of 3
	}{
		"at first":           {answers: [][][4]byte{{loopback}}},
		"later":              {answers: [][][4]byte{{public}, {loopback}}},
		"in part":            {answers: [][][4]byte{{public, loopback}}},
		"in part, the first": {answers: [][][4]byte{{loopback, public}}},
		"and may be reached": {answers: [][][4]byte{{loopback}}, allowed: []string{"Hooks.Example"}, want: 3},
	} {
		t.Run(name, func(t *testing.T) {
			var arrived atomic.Int32
			s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { arrived.Add(1) }))
			defer s.Close()
			client, err := webhook.NewClient(webhook.ClientConfig{Resolver: nameServer(t, c.answers...), AllowedHosts: c.allowed})
			if err != nil {
				t.Fatal(err)
			}
			defer client.CloseIdleConnections()
			client.BeforeConnect(func(address string) error {
				if strings.HasPrefix(address, "127.0.0.1:") {
					return nil
				}
				return errors.New("nothing leaves this machine")
			})
			_, port, _ := net.SplitHostPort(s.Listener.Addr().String())
			for range 3 {
				req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://hooks.example:"+port+"/", nil)
				if answer, err := client.Do(req); err == nil {
					answer.Body.Close()
				}
			}
			if n := arrived.Load(); n != c.want {
				t.Errorf("%d requests arrived, want %d", n, c.want)
			}
		})
	}
}
