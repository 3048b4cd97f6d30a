//go:build full

package natstest_test

import (
	"os"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/natstest"
)

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	os.Exit(leaktest.Run(m.Run))
}

func TestServersEndWithTheirTests(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T) (url string, nc *nats.Conn){
		"in process": func(t *testing.T) (string, *nats.Conn) {
			s, nc := natstest.Start(t)
			return s.URL(), nc
		},
		"child": func(t *testing.T) (string, *nats.Conn) {
			c := natstest.Child(t)
			nc, err := nats.Connect(c.URL())
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(nc.Close)
			return c.URL(), nc
		},
	} {
		var url, id string
		t.Run(name, func(t *testing.T) {
			var nc *nats.Conn
			url, nc = start(t)
			id = nc.ConnectedServerId()
			js, err := jetstream.New(nc)
			if err != nil {
				t.Fatal(err)
			}
			info, err := js.AccountInfo(t.Context())
			if err != nil || info.Streams != 0 {
				t.Errorf("JetStream of %+v (%v), want an empty one", info, err)
			}
		})
		if nc, err := nats.Connect(url); err == nil {
			if nc.ConnectedServerId() == id { // another test's server may have the port by now
				t.Errorf("%s: still there after its test", name)
			}
			nc.Close()
		}
	}
}

func TestClusterOfThree(t *testing.T) {
	t.Parallel()
	var urls []string
	t.Run("with a test of its own", func(t *testing.T) {
		c := natstest.Cluster(t)
		for _, node := range c.All {
			urls = append(urls, node.URL())
		}
		nc, err := nats.Connect(c.URL())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(nc.Close)
		js, err := jetstream.New(nc)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, Replicas: 3}); err != nil {
			t.Fatal(err)
		}
		if _, err := js.Publish(t.Context(), "s", nil); err != nil {
			t.Fatal(err)
		}
		killed := c.StreamLeader("S")
		url := killed.URL()
		killed.Kill()
		// The others may take it for the leader until they have elected one.
		for began := time.Now(); c.StreamLeader("S") == killed || c.MetaLeader() == killed; {
			if time.Since(began) > 2*time.Minute {
				t.Fatalf("the killed %s still leads", killed.Name)
			}
		}
		if err := killed.Restart(t.Context()); err != nil || killed.URL() != url {
			t.Fatalf("restarted on %s, was %s: %v", killed.URL(), url, err)
		}
		c.AwaitCurrent()
		s, err := js.Stream(t.Context(), "S")
		if err != nil || s.CachedInfo().State.Msgs != 1 || len(s.CachedInfo().Cluster.Replicas) != 2 {
			t.Errorf("got stream %+v and error %v, want one message and two followers", s.CachedInfo(), err)
		}
	})
	for _, url := range urls {
		if nc, err := nats.Connect(url); err == nil {
			nc.Close()
			t.Errorf("%s: still there after its test", url)
		}
	}
}
