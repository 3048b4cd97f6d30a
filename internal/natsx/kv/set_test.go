//go:build full

package kv_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/natsx/kv"
)

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	os.Exit(leaktest.Run(m.Run))
}

func TestSetKeepsItsLimitOnACluster(t *testing.T) {
	t.Parallel()
	nc, err := natstest.Cluster(t).Connect()
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	if _, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "KV_b", Subjects: []string{"$KV.b.>"}, MaxMsgsPerSubject: 1, Replicas: 3}); err != nil {
		t.Fatal(err)
	}
	count := func() (n int, err error) {
		err = kv.Open(js, "b").All(ctx, "item.*", func(string, []byte, uint64) { n++ })
		return n, err
	}
	const limit = 10
	errFull := errors.New("full")
	var wg sync.WaitGroup
	for process := range 6 {
		set := kv.OpenSet(js, "b", "item.*")
		wg.Go(func() {
			// Other errors are timeouts on a busy machine.
			for i, err := 0, error(nil); !errors.Is(err, errFull) && ctx.Err() == nil; i++ {
				_, err = set.Add(ctx, fmt.Sprintf("item.%d-%d", process, i), func() ([]byte, error) {
					n, err := count()
					if n >= limit {
						err = errFull
					}
					return []byte("{}"), err
				})
			}
		})
	}
	wg.Wait()
	if n, err := count(); n != limit || err != nil {
		t.Errorf("got %d keys, %v; want %d", n, err, limit)
	}
}
