package delay

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

func TestManyBytesTakeOneRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // on fake time
		const roundTrip = 5 * time.Millisecond
		client, near := net.Pipe()
		far, server := net.Pipe()
		defer client.Close()
		var p Proxy
		p.SetRoundTrip(roundTrip)
		go p.join(t.Context(), near, far)
		go io.Copy(server, server)
		sent, got := make([]byte, 8<<20), make([]byte, 8<<20)
		rand.Read(sent)
		began := time.Now()
		if _, err := client.Write(sent); err != nil {
			t.Fatal(err)
		}
		_, err := io.ReadFull(client, got)
		if took := time.Since(began); err != nil || took != roundTrip || !bytes.Equal(got, sent) {
			t.Errorf("took %s, equal %t, %v", took, bytes.Equal(got, sent), err)
		}
	})
}

func TestLastBytesArriveBeforeTheClose(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	go func() {
		if conn, err := server.Accept(); err == nil {
			io.WriteString(conn, "bye")
			conn.Close()
		}
	}()
	p, url, err := NATS("nats://u:p@"+server.Addr().String(), 2*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	client, err := net.Dial("tcp", p.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if got, err := io.ReadAll(client); string(got) != "bye" || err != nil || url != "nats://u:p@"+p.Addr() {
		t.Errorf("read %q from %s, %v", got, url, err)
	}
}

func TestConnectionStringsLeadThroughTheProxy(t *testing.T) {
	for _, server := range []string{"postgres://u@127.0.0.1:1/app", "postgresql:///app?host=/none&port=1&user=u", "host=127.0.0.1 port=1 user=u dbname=app"} {
		p, through, err := Postgres(server, time.Millisecond)
		if err != nil {
			t.Fatal(err)
		}
		p.Close()
		cfg, err := pgconn.ParseConfig(through)
		if err != nil {
			t.Fatal(err)
		}
		if _, address := pgconn.NetworkAddress(cfg.Host, cfg.Port); address != p.Addr() || cfg.User != "u" || cfg.Database != "app" {
			t.Errorf("%s became %s", server, through)
		}
	}
}
