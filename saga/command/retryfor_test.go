//go:build full

package command_test

import (
	"context"
	"encoding/json"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/faketime"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// dropMaxRetriesGiven stores a command without that field.
func (e *env) dropMaxRetriesGiven(id string) {
	e.t.Helper()
	c := e.get(id)
	c.MaxRetriesGiven = false
	data, _ := json.Marshal(c)
	bucket, err := e.m.JetStream().KeyValue(e.t.Context(), e.m.Names.CommandsBucket())
	if err == nil {
		_, err = bucket.Put(e.t.Context(), id, data)
	}
	if err != nil {
		e.t.Fatal(err)
	}
}

func TestRetryForOutlastsAnOutage(t *testing.T) {
	t.Parallel()
	faketime.Run(t, nil, func(t *testing.T) {
		e := start(t)
		enqueue := func(consumer, do string, maxAttempts int) string {
			c := doing(do)
			c.Consumer = consumer
			c.MaxAttempts = maxAttempts
			return e.enqueue(c).ID
		}
		refund, hopeless := enqueue("payment", "ok", 0), enqueue("payment", "fail", 0)
		exhaustedAfter := map[string]int{
			enqueue("payment", "refuse", 0): 1,
			enqueue("payment", "ok", 10):    10,
			enqueue("released", "ok", 0):    10,
		}
		old := enqueue("payment", "ok", 3)
		e.dropMaxRetriesGiven(old)
		exhaustedAfter[old] = 3
		var mended atomic.Bool
		handle := func(_ context.Context, d command.Delivery[does]) error {
			switch {
			case d.Data.Do == "refuse":
				return mesh.Permanent(errors.New("no such card"))
			case d.Data.Do == "fail", !mended.Load():
				return errors.New("the bank is closed")
			}
			return nil
		}
		e.execute(command.ExecutorConfig{RetryFor: time.Hour}, command.On("payment", "payment.refund", handle))
		_, stop := e.execute(command.ExecutorConfig{RetryFor: mesh.Off}, command.On("released", "payment.refund", handle))
		failing := func() []command.OverdueGroup {
			groups, err := e.Failing(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return groups
		}

		time.Sleep(time.Second)
		if got := failing(); len(got) != 0 {
			t.Errorf("got %+v, want no alarm while attempts are left", got)
		}
		time.Sleep(20 * time.Minute)
		stop()
		for id, failures := range exhaustedAfter {
			if got := e.get(id); !got.Exhausted || got.RetryCount != failures {
				t.Errorf("got %+v, want it exhausted after %d failures", got, failures)
			}
		}
		if got := failing(); len(got) != 1 || got[0].Sample.Consumer != "payment" {
			t.Errorf("got %+v, want the failing commands of payment", got)
		}

		time.Sleep(25 * time.Minute)
		mended.Store(true)
		time.Sleep(10*time.Minute + time.Second)
		if got := e.get(refund); got.Status != command.StatusSucceeded {
			t.Errorf("after the outage: got %+v, want a success", got)
		}
		time.Sleep(16 * time.Minute)
		if got := e.get(hopeless); !got.Exhausted || len(failing()) != 0 {
			t.Errorf("after RetryFor: got %+v, want it exhausted, and no longer listed as failing", got)
		}

		if _, _, err := e.Replay(t.Context(), hopeless, command.Action{ResetRetries: true}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if got := e.get(hopeless); !got.RetryUntil.After(time.Now()) {
			t.Errorf("got %+v, want a reset to begin RetryFor again", got)
		}
	})
}

func TestBridgeKeepsWhetherTheWriterGaveALimit(t *testing.T) {
	t.Parallel()
	e, db := withDatabase(t)
	db.Handle(command.Bridge(e.Commands))
	for _, maxAttempts := range []int{0, 10} {
		c := refund()
		c.MaxAttempts = maxAttempts
		id := e.enqueueTx(db, c).Command.ID
		meshtest.Await(t, "the bridge", func() bool {
			_, _, err := e.Get(t.Context(), id)
			return err == nil
		})
		if got := e.get(id); got.MaxRetries != 10 || got.MaxRetriesGiven != (maxAttempts != 0) {
			t.Errorf("MaxAttempts %d: got %+v", maxAttempts, got)
		}
	}
}
