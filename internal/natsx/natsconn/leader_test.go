//go:build full

package natsconn_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/natsx/natsconn"
)

func TestLookupsTakeOnlyTheLeadersWord(t *testing.T) {
	t.Parallel()
	cluster := natstest.Cluster(t)
	connect := func(url string) *natsconn.JS {
		nc, err := nats.Connect(url, nats.MaxReconnects(-1), nats.ReconnectWait(5*time.Millisecond), nats.ReconnectJitter(0, 0))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(nc.Close)
		js, err := natsconn.New(nc, "", func(*natsconn.Denial) error { return nats.ErrPermissionViolation })
		if err != nil {
			t.Fatal(err)
		}
		return js
	}
	js := connect(cluster.URL())
	stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, Replicas: 3})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.Publish(t.Context(), "s", nil); err != nil {
		t.Fatal(err)
	}
	const durables = 12 // each server is the first leader of some
	for i := range durables {
		if _, err := stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: fmt.Sprint("c", i)}); err != nil {
			t.Fatal(err)
		}
	}

	if _, err := js.Stream(t.Context(), "absent"); !errors.Is(err, jetstream.ErrStreamNotFound) {
		t.Errorf("a stream that does not exist: %v", err)
	}
	if _, err := js.Consumer(t.Context(), "absent", "c0"); !errors.Is(err, jetstream.ErrStreamNotFound) {
		t.Errorf("a durable of a stream that does not exist: %v", err)
	}
	if _, err := stream.Consumer(t.Context(), "absent"); !errors.Is(err, jetstream.ErrConsumerNotFound) {
		t.Errorf("a durable that does not exist: %v", err)
	}

	replaced := cluster.StreamLeader("S")
	js = connect(replaced.URL())
	// In a young group the first leader goes on answering after it has stepped down.
	cluster.LeadStream("S", cluster.All[(slices.Index(cluster.All, replaced)+1)%len(cluster.All)])
	for range 10 {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		if s, err := js.Stream(ctx, "S"); err == nil && s.CachedInfo().Cluster.LeaderSince == nil {
			t.Errorf("a follower has answered: %+v", s.CachedInfo().Cluster)
		}
		cancel()
	}

	if err := replaced.Stop(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(replaced.Store); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var asking sync.WaitGroup
	defer asking.Wait()
	defer stop()
	keepAsking := func(what string, messages func(context.Context) (uint64, error)) {
		for ctx.Err() == nil {
			short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
			n, err := messages(short)
			if err == nil && n != 1 || errors.Is(err, jetstream.ErrStreamNotFound) || errors.Is(err, jetstream.ErrConsumerNotFound) {
				t.Errorf("%s has %d messages, want 1; error: %v", what, n, err)
				stop()
			}
			<-short.Done()
			cancel()
		}
	}
	asking.Go(func() {
		keepAsking("the stream", func(ctx context.Context) (uint64, error) {
			s, err := js.Stream(ctx, "S")
			if err != nil {
				return 0, err
			}
			return s.CachedInfo().State.Msgs, nil
		})
	})
	for i := range durables {
		asking.Go(func() {
			keepAsking("a durable", func(ctx context.Context) (uint64, error) {
				c, err := js.Consumer(ctx, "S", fmt.Sprint("c", i))
				if err != nil {
					return 0, err
				}
				return c.CachedInfo().NumPending, nil
			})
		})
	}
	if err := replaced.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	cluster.AwaitCurrent()
}
