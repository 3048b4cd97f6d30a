//go:build full

package streamread_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/natsx/streamread"
)

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	os.Exit(leaktest.Run(m.Run))
}

const bucket = "b"

// store is a bucket on a server.
type store struct {
	t  testing.TB
	js jetstream.JetStream
}

func newStore(t testing.TB, nc *nats.Conn, replicas int) *store {
	t.Helper()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	s := &store{t: t, js: js}
	s.make(replicas)
	return s
}

func (s *store) make(replicas int) {
	s.t.Helper()
	// As the mesh's buckets are: without direct access, which any replica would answer.
	_, err := s.js.CreateStream(s.t.Context(), jetstream.StreamConfig{
		Name: "KV_" + bucket, Subjects: []string{"$KV." + bucket + ".>"}, MaxMsgsPerSubject: 1, Replicas: replicas, AllowRollup: true, DenyDelete: true,
	})
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *store) put(key, value string) {
	s.t.Helper()
	if _, err := s.js.Publish(s.t.Context(), "$KV."+bucket+"."+key, []byte(value)); err != nil {
		s.t.Fatal(err)
	}
}

func (s *store) fill(n int) {
	s.t.Helper()
	for i := range n {
		if _, err := s.js.PublishAsync(fmt.Sprintf("$KV.%s.many.%d", bucket, i), []byte("x"), jetstream.WithStallWait(patience)); err != nil {
			s.t.Fatal(err)
		}
	}
	select {
	case <-s.js.PublishAsyncComplete():
	case <-time.After(patience):
		s.t.Fatal("publishes are not acked")
	}
}

func (s *store) source(keys string) streamread.Source {
	return streamread.Source{JS: s.js, Stream: "KV_" + bucket, Subject: "$KV." + bucket + "." + keys}
}

// consumers counts those on the bucket.
func (s *store) consumers() int {
	s.t.Helper()
	stream, err := s.js.Stream(s.t.Context(), "KV_"+bucket)
	if err != nil {
		s.t.Fatal(err)
	}
	return stream.CachedInfo().State.Consumers
}

func (s *store) count(keys string) int {
	s.t.Helper()
	n := 0
	if err := s.source(keys).All(s.t.Context(), func(*streamread.Message) bool { n++; return true }); err != nil {
		s.t.Fatal(err)
	}
	return n
}

const patience = 100 * time.Second

func await(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("waited %s in vain for %s", patience, what)
		}
	}
}

func TestReadsAreCompleteAndLeaveNoConsumer(t *testing.T) {
	t.Parallel()
	_, nc := natstest.Start(t)
	s := newStore(t, nc, 1)
	if n := s.count(">"); n != 0 {
		t.Errorf("read %d messages from an empty bucket, want 0", n)
	}
	s.fill(3000)
	s.put("few.a", "1")
	s.put("few.b", "2")
	s.put("few.a", "3")
	for keys, want := range map[string]int{">": 3002, "many.*": 3000, "few.*": 2, "none.*": 0} {
		if n := s.count(keys); n != want {
			t.Errorf("%s: %d, want %d", keys, n, want)
		}
	}
	// Up to a sequence, and until enough was read.
	n := 0
	if err := s.source(">").Between(t.Context(), 100, 200, func(m *streamread.Message) bool { n++; return true }); err != nil || n != 100 {
		t.Errorf("Between read %d messages with error %v, want 100 and no error", n, err)
	}
	n = 0
	if err := s.source(">").All(t.Context(), func(m *streamread.Message) bool { n++; return n < 500 }); err != nil || n != 500 {
		t.Errorf("All read %d messages with error %v, want 500 and no error", n, err)
	}
	if n := s.consumers(); n != 0 {
		t.Errorf("%d consumers are left, want 0", n)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.source(">").All(ctx, func(*streamread.Message) bool { return true }); err == nil {
		t.Error("All returned nil for an incomplete read, want an error")
	}
}

func TestListThatIsCancelledBeforeItsEndIsAnError(t *testing.T) {
	t.Parallel()
	_, nc := natstest.Start(t)
	s := newStore(t, nc, 1)
	s.fill(100)
	ctx, cancel := context.WithCancel(t.Context())
	n := 0
	err := s.source(">").All(ctx, func(*streamread.Message) bool {
		n++
		if n == 100 { // the last one that the consumer knows
			s.put("new", "1")
			cancel()
		}
		return true
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("All read %d of 101 messages and returned %v, want context.Canceled", n, err)
	}
}

func TestListEndsWhileOthersWrite(t *testing.T) {
	t.Parallel()
	_, nc := natstest.Start(t)
	s := newStore(t, nc, 1)
	s.fill(100)
	const many = 1000
	n := 0
	err := s.source(">").All(t.Context(), func(*streamread.Message) bool {
		n++
		s.put(fmt.Sprintf("new.%d", n), "1") // so that there is always another one
		return n < many
	})
	if n < 100 || n == many || err != nil {
		t.Errorf("All read %d messages with error %v, want at least 100, fewer than %d, and no error", n, err, many)
	}
}

// follower keeps what it is told.
type follower struct {
	mu      sync.Mutex
	keys    map[string]string
	begun   int
	current int
}

func (f *follower) get(key string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.keys["$KV."+bucket+"."+key]
}

// follow follows a source until the test ends, or stop is called.
func follow(t testing.TB, s streamread.Source, every time.Duration) (f *follower, stop func()) {
	f = &follower{}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.Follow(ctx, streamread.Follower{
			PollInterval: every,
			OnBegin: func() {
				f.mu.Lock()
				defer f.mu.Unlock()
				f.keys = map[string]string{}
				f.begun++
			},
			OnMessage: func(m *streamread.Message) {
				f.mu.Lock()
				defer f.mu.Unlock()
				f.keys[m.Subject] = string(m.Data)
			},
			OnCaughtUp: func(streamread.Moment) {
				f.mu.Lock()
				defer f.mu.Unlock()
				f.current++
			},
			ExpectedCount: func() int {
				f.mu.Lock()
				defer f.mu.Unlock()
				return len(f.keys)
			},
		})
	}()
	stop = sync.OnceFunc(func() { cancel(); <-ended })
	t.Cleanup(stop)
	return f, stop
}

func TestFollowerSurvivesRestartsAndARecreatedBucket(t *testing.T) {
	t.Parallel()
	server := natstest.Child(t, "-store", t.TempDir())
	nc, err := nats.Connect(server.URL(), nats.MaxReconnects(-1), nats.ReconnectWait(10*time.Millisecond), nats.ReconnectBufSize(-1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	s := newStore(t, nc, 1)
	s.fill(1000)
	f, stop := follow(t, s.source(">"), time.Minute) // the leader is asked too rarely to hide a deaf consumer
	await(t, "all keys", func() bool { return f.get("many.999") == "x" })
	s.put("many.5", "y")
	await(t, "a change", func() bool { return f.get("many.5") == "y" })
	server.Kill() // and with it the consumer, which lives in memory
	if err := server.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	await(t, "the connection", nc.IsConnected)
	await(t, "the bucket", func() bool { _, err := s.js.Stream(t.Context(), "KV_"+bucket); return err == nil })
	s.put("many.5", "z")
	await(t, "a change after the restart", func() bool { return f.get("many.5") == "z" })
	if f.begun != 1 {
		t.Errorf("Begin was called %d times, want 1", f.begun)
	}
	if err := s.js.DeleteStream(t.Context(), "KV_"+bucket); err != nil {
		t.Fatal(err)
	}
	s.make(1)
	s.put("new", "1")
	await(t, "the bucket that was made anew", func() bool { return f.get("new") == "1" && f.get("many.5") == "" })
	stop()
	if n := s.consumers(); n != 0 {
		t.Errorf("%d consumers are left, want 0", n)
	}
}

// farAway is a connection on which everything takes a while.
type farAway struct{ net.Conn }

func (farAway) Dial(network, address string) (net.Conn, error) {
	conn, err := net.Dial(network, address)
	return farAway{conn}, err
}

func (c farAway) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	time.Sleep(5 * time.Millisecond)
	return n, err
}

func TestFollowerAsksTheLeaderRarelyWhileOthersWrite(t *testing.T) {
	t.Parallel()
	server := natstest.Child(t, "-store", t.TempDir())
	connect := func(opts ...nats.Option) *nats.Conn {
		nc, err := nats.Connect(server.URL(), opts...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(nc.Close)
		return nc
	}
	s := newStore(t, connect(), 1)
	s.fill(10)
	source := s.source(">")
	var err error
	if source.JS, err = jetstream.New(connect(nats.SetCustomDialer(farAway{}))); err != nil {
		t.Fatal(err)
	}
	const every = 500 * time.Millisecond
	f, _ := follow(t, source, every)
	await(t, "all keys", func() bool { return f.get("many.9") == "x" })
	began := time.Now()
	for i, pace := 0, time.NewTicker(2*time.Millisecond); i < 1000; i++ {
		<-pace.C
		s.put(fmt.Sprintf("many.%d", i), "y")
	}
	await(t, "the last change", func() bool { return f.get("many.999") == "y" })
	f.mu.Lock()
	defer f.mu.Unlock()
	if took := time.Since(began); f.current > int(took/every)+3 {
		t.Errorf("the follower polled the leader %d times in %s, want at most %d", f.current, took, int(took/every)+3)
	}
}

// The consumer lives on one server of three, seldom on that to which the connection goes.
func TestFollowerRecoversSoonAfterItsConsumersServerDies(t *testing.T) {
	t.Parallel()
	nodes := natstest.Cluster(t)
	nc, err := nodes.Connect()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	s := newStore(t, nc, 3)
	s.fill(50)
	f, _ := follow(t, s.source(">"), time.Minute)
	await(t, "all keys", func() bool { return f.get("many.49") == "x" })
	stream, err := s.js.Stream(t.Context(), "KV_"+bucket)
	if err != nil {
		t.Fatal(err)
	}
	for c := range stream.ListConsumers(t.Context()).Info() {
		nodes.All[slices.IndexFunc(nodes.All, func(n *natstest.Node) bool { return n.Name == c.Cluster.Leader })].Kill()
	}
	await(t, "a write", func() bool {
		_, err := s.js.Publish(t.Context(), "$KV."+bucket+".new", []byte("1"))
		return err == nil
	})
	written := time.Now()
	await(t, "the change", func() bool { return f.get("new") == "1" })
	if took := time.Since(written); took > 25*time.Second {
		t.Errorf("the follower got the message after %s, want at most 25s", took)
	}
}

// A server that comes back with an empty store lacks what it has not caught up with, and makes consumers all the same.
func TestReadsAreCompleteWhileAReplicaCatchesUp(t *testing.T) {
	t.Parallel()
	nodes := natstest.Cluster(t)
	nc, err := nodes.Connect()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	s := newStore(t, nc, 3)
	const n = 500
	s.fill(n)
	leader := nodes.StreamLeader("KV_" + bucket)
	lost := nodes.All[slices.IndexFunc(nodes.All, func(n *natstest.Node) bool { return n != leader })]
	lost.Kill()
	if err := os.RemoveAll(lost.Store); err != nil {
		t.Fatal(err)
	}
	// For some tenths of a second the replica has none of the messages, and then some. Most lists that begin then meet it.
	current := make(chan struct{})
	var listing sync.WaitGroup
	var whole atomic.Int64
	for range 8 {
		listing.Go(func() {
			for over := false; !over; {
				select {
				case <-current:
					over = true
				default:
				}
				got := 0
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				err := s.source(">").All(ctx, func(*streamread.Message) bool { got++; return true })
				cancel()
				if err == nil && got != n {
					t.Errorf("read %d messages without an error, want %d", got, n)
				}
				if err == nil {
					whole.Add(1)
				}
			}
		})
	}
	if err := lost.Restart(t.Context()); err != nil {
		t.Error(err)
	}
	nodes.AwaitCurrent()
	close(current)
	listing.Wait()
	if whole.Load() == 0 {
		t.Error("no read succeeded, want at least one")
	}
}

func TestFollowerPollsUntilAConsumerIsFree(t *testing.T) {
	t.Parallel()
	server := natstest.Run(t, natsd.Config{ConfigText: []byte(`
		jetstream { max_file_store: 1GB }
		accounts { APP { users: [{user: app, password: p}], jetstream { max_consumers: 1 } } }
		no_auth_user: app`)})
	nc, err := nats.Connect(server.URL())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	s := newStore(t, nc, 1)
	source := streamread.Source{JS: s.js, Stream: "KV_" + bucket, Subject: "$KV." + bucket + ".>"}
	if _, err := s.js.CreateConsumer(t.Context(), source.Stream, jetstream.ConsumerConfig{Durable: "other"}); err != nil {
		t.Fatal(err)
	}
	seen := make(chan string, 16)
	expect := func(want string) {
		t.Helper()
		select {
		case got := <-seen:
			if got != want {
				t.Fatalf("got %q, want %q", got, want)
			}
		case <-time.After(patience):
			t.Fatalf("got nothing, want %q", want)
		}
	}
	s.put("a", "stored")
	var following sync.WaitGroup
	t.Cleanup(following.Wait)
	following.Go(func() {
		source.Follow(t.Context(), streamread.Follower{
			PollInterval: time.Second,
			OnMessage:    func(m *streamread.Message) { seen <- string(m.Data) },
			OnPolling:    func(polling bool) { seen <- fmt.Sprint("polling ", polling) },
		})
	})
	expect("polling true")
	expect("stored")
	s.put("b", "polled")
	expect("polled")
	if err := s.js.DeleteConsumer(t.Context(), source.Stream, "other"); err != nil {
		t.Fatal(err)
	}
	expect("polling false")
	s.put("c", "delivered")
	expect("delivered")
}
