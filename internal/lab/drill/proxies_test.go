//go:build unix

package drill

import (
	"io"
	"net"
	"testing"
	"time"
)

// echo is a server that returns what it gets.
func echo(t *testing.T) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() { io.Copy(c, c); c.Close() }()
		}
	}()
	t.Cleanup(func() { l.Close(); <-done })
	return l.Addr().String()
}

// answers reports whether a byte comes back within a time.
func answers(c net.Conn, within time.Duration) error {
	c.SetDeadline(time.Now().Add(within))
	if _, err := c.Write([]byte{1}); err != nil {
		return err
	}
	_, err := io.ReadFull(c, make([]byte, 1))
	return err
}

func TestLinkBreaksAndMends(t *testing.T) {
	t.Parallel()
	const patience, little = 2 * time.Minute, 200 * time.Millisecond
	l, err := newLink("test", echo(t))
	if err != nil {
		t.Fatal(err)
	}
	address := l.address()
	defer l.close()
	dial := func() net.Conn {
		t.Helper()
		c, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		if err := answers(c, patience); err != nil {
			t.Fatal(err)
		}
		return c
	}
	mend := func() {
		t.Helper()
		if err := l.restore(); err != nil {
			t.Fatal(err)
		}
		if l.address() != address {
			t.Fatalf("the address is %s, was %s", l.address(), address)
		}
		dial()
	}

	c := dial()
	l.cut()
	if answers(c, patience) == nil {
		t.Error("an old connection works after a cut")
	}
	for began := time.Now(); ; time.Sleep(time.Millisecond) { // a test that starts a program has copied the listener for a moment
		c, err := net.Dial("tcp", address)
		if err != nil {
			break
		}
		c.Close()
		if time.Since(began) > patience {
			t.Fatal("new connections are accepted during a cut")
		}
	}
	mend()

	c = dial()
	if err := l.hang(); err != nil {
		t.Fatal(err)
	}
	if err := answers(c, little); err == nil {
		t.Error("an answer came through a link that hangs")
	} else if nerr, ok := err.(net.Error); !ok || !nerr.Timeout() {
		t.Errorf("a link that hangs fails at once: %v", err)
	}
	mend()
	if answers(c, patience) == nil {
		t.Error("a connection from which bytes are missing works on")
	}

	c = dial()
	if err := l.slow(2 * time.Second); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	if err := answers(c, patience); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); took < time.Second { // a second each way, give or take half of it
		t.Errorf("an answer by a slow link took %s", took)
	}
	mend()
	if err := answers(c, patience); err != nil {
		t.Errorf("a connection that was slow is broken: %v", err)
	}
}
