//go:build soak

package command_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/saga/command"
)

// A view of very many commands lists them all, each once, and tells how long a page takes.
func TestSoakViewOfAHundredThousandCommands(t *testing.T) {
	e := start(t)
	const n = 100_000
	began := e.m.Now().UTC()
	js := e.m.JetStream()
	for i := range n {
		c := refund()
		c.ID = uuid.NewString()
		c.CreatedAt = began.Add(time.Duration(i) * time.Millisecond)
		c.UpdatedAt = began
		c.Consumer = fmt.Sprintf("consumer-%d", i%20)
		c.Status = command.StatusPending
		c.TraceID = fmt.Sprintf("trace-%d", i)
		if i%100 == 0 {
			c.Status = command.StatusFailed
		}
		data, err := json.Marshal(c)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := js.PublishMsgAsync(&nats.Msg{Subject: "$KV.mesh-commands." + c.ID, Data: data}); err != nil {
			t.Fatal(err)
		}
	}
	<-js.PublishAsyncComplete()
	v := command.NewView(e.m, e.log)
	reading := time.Now()
	e.run("view", v.Run)
	meshtest.Await(t, "the view to have read them", func() bool {
		_, _, fresh, _ := v.List(command.Filter{}, 1, "")
		return !fresh.Stale
	})
	t.Logf("read in %s", time.Since(reading))
	if ids := all(t, v, command.Filter{}, 200); len(ids) != n || len(slices.Compact(slices.Sorted(slices.Values(ids)))) != n {
		t.Errorf("%d commands are listed", len(ids))
	}
	for name, f := range map[string]command.Filter{"all": {}, "a consumer's": {Consumer: "consumer-7"}, "failed": {Status: command.StatusFailed}, "one": {TraceID: "trace-5"}, "none": {TraceID: "no"}} {
		var took []time.Duration
		for range 300 {
			at := time.Now()
			if _, _, _, err := v.List(f, 50, ""); err != nil {
				t.Fatal(err)
			}
			took = append(took, time.Since(at))
		}
		slices.Sort(took)
		t.Logf("a page of %s: p50 %s, p99 %s", name, took[150], took[297])
	}
	at := time.Now()
	groups, _ := v.Summarize(command.Filter{})
	t.Logf("summary in %s", time.Since(at))
	if len(groups) != 1 { // every hundredth has the same consumer
		t.Errorf("got %d groups, want 1", len(groups))
	}
}
