//go:build full

package mesh_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/mesh"
)

// smallRecords makes the bucket of failure records small.
func (e *env) smallRecords() jetstream.Stream {
	e.t.Helper()
	records, err := e.js.Stream(e.t.Context(), "KV_"+e.FailuresBucket())
	if err != nil {
		e.t.Fatal(err)
	}
	cfg := records.CachedInfo().Config
	cfg.MaxBytes = 200_000
	if _, err := e.js.UpdateStream(e.t.Context(), cfg); err != nil {
		e.t.Fatal(err)
	}
	return records
}

// A bucket without any room takes the end of what stands in it.
func TestRecordIsClosedInAFullBucket(t *testing.T) {
	t.Parallel()
	e := start(t)
	e.smallRecords()
	var full sync.WaitGroup
	full.Add(1)
	running := make(chan struct{})
	e.handle(orders(func(_ context.Context, d mesh.Delivery[[]byte]) error {
		if d.Attempt < 3 {
			return errBoom
		}
		close(running)
		full.Wait()
		return nil
	}))
	ev := e.event("orders")
	seq := e.publish(ev)
	receive(t, "the third attempt", running)
	for i, size := 0, 4000; size > 0; i++ {
		_, err := e.js.Publish(t.Context(), e.recordSubject("gone", fmt.Sprint(i)), make([]byte, size))
		if api := (*jetstream.APIError)(nil); errors.As(err, &api) && api.ErrorCode == 10077 {
			size /= 2
		} else if err != nil {
			t.Fatal(err)
		}
	}
	full.Done()
	e.awaitSettled("orders", seq)
	if r := e.record("orders", ev.ID); r.Status != meshtype.RecordDispatched || r.RetryCount != 2 {
		t.Errorf("record %+v", r)
	}
}
