//go:build full

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// A drilledAPI is the admin API of a running `jetmesh dev`, and the service whose events and commands it operates.
type drilledAPI struct {
	t                    *testing.T
	url                  string
	http                 http.Client
	stop                 func() // of the service
	natsURL, operatorURL string

	mu     sync.Mutex
	mended bool
	calls  map[string]int           // of handlers, by aggregate id
	gates  map[string]chan struct{} // that handlers wait at, by aggregate id
}

// A drilledKind is events or commands.
type drilledKind struct {
	path, typeField, done string // done is the state of what was handled
	claimed               string // the mark that competes with a handler, and the state it makes
	claimedState          string
	replayed              []string // states in which one waits for its handler
	source                string   // of notifications
}

var (
	drilledEvents   = drilledKind{"/events", "eventType", "dispatched", "fail", "failed", []string{"pending", "dispatching"}, "outbox.dispatch-failed"}
	drilledCommands = drilledKind{"/compensation-commands", "commandType", "succeeded", "running", "running", []string{"pending"}, "outbox.compensation-command.failed"}
)

// handle is what the service does: it fails for good until it is mended, and waits where a gate is.
func (d *drilledAPI) handle(aggregate string) error {
	d.mu.Lock()
	d.calls[aggregate]++
	gate, mended := d.gates[aggregate], d.mended
	d.mu.Unlock()
	if gate != nil {
		<-gate
	}
	if strings.HasPrefix(aggregate, "fails") && !mended {
		return mesh.Permanent(errors.New("the ledger is down"))
	}
	return nil
}

func (d *drilledAPI) mend(mended bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mended = mended
}

func (d *drilledAPI) called(aggregate string) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.calls[aggregate]
}

// serve runs the service on dev's NATS server until stop is called, over the server's restarts.
func (d *drilledAPI) serve() {
	d.t.Helper()
	nc, err := mesh.Connect(d.natsURL)
	if err != nil {
		d.t.Fatal(err)
	}
	m, err := mesh.New(nc, mesh.Config{Logger: meshtest.Logger(d.t)})
	if err != nil {
		d.t.Fatal(err)
	}
	sub := mesh.Handle(mesh.RawRoute("drill", mesh.AnyType), func(_ context.Context, e mesh.Delivery[[]byte]) error { return d.handle(e.AggregateID) })
	sub.AckWait = 5 * time.Second
	sub.Concurrency = 16
	m.Handle(sub)
	x := command.NewExecutor(m, command.ExecutorConfig{ClaimTimeout: 5 * time.Second, AckWait: 5 * time.Second, SweepInterval: 500 * time.Millisecond, Logger: meshtest.Logger(d.t)})
	x.Handle(command.OnRaw("drill", mesh.AnyType, func(_ context.Context, c command.Delivery[[]byte]) error { return d.handle(c.AggregateID) }))
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, run := range []func(context.Context) error{engine.Of(m).Run, x.Run} {
		running.Go(func() {
			if err := run(ctx); err != nil {
				d.t.Errorf("the service ended: %v", err)
			}
		})
	}
	d.stop = func() { cancel(); running.Wait(); nc.Close() }
}

type object = map[string]any

// call asks once; 0 is no answer.
func (d *drilledAPI) call(method, path string, body any) (status int, answer object) {
	d.t.Helper()
	var sent io.Reader
	if body != nil {
		data, err := json.Marshal(body)
		if err != nil {
			d.t.Fatal(err)
		}
		sent = bytes.NewReader(data)
	}
	req, err := http.NewRequestWithContext(d.t.Context(), method, d.url+"/api/v1/admin/outbox"+path, sent)
	if err != nil {
		d.t.Fatal(err)
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	got, err := d.http.Do(req)
	if err != nil {
		return 0, nil
	}
	defer got.Body.Close()
	text, err := io.ReadAll(got.Body)
	if err != nil || json.Unmarshal(text, &answer) != nil {
		return 0, nil
	}
	return got.StatusCode, answer
}

// ask repeats what the server cannot answer at the moment, and expects an answer.
func (d *drilledAPI) ask(method, path string, body any, want int) (answer object) {
	d.t.Helper()
	status := 0
	meshtest.Await(d.t, method+" "+path+" to be answered", func() bool {
		status, answer = d.call(method, path, body)
		return status != 0 && status < 500 && status != 429
	})
	if status != want {
		d.t.Fatalf("%s %s: %d %v, want %d", method, path, status, answer, want)
	}
	return answer
}

// enqueue makes one; a repeated request finds it by its key.
func (d *drilledAPI) enqueue(k drilledKind, aggregate string) (id string) {
	d.t.Helper()
	status, answer, retries := 0, object{}, 5
	if strings.HasPrefix(aggregate, "claimed") {
		retries = 1 // a failure by hand is the last one
	}
	meshtest.Await(d.t, "it to be enqueued", func() bool {
		status, answer = d.call("POST", k.path, object{"consumer": "drill", k.typeField: "order.tried", "aggregateType": "order", "aggregateId": aggregate,
			"idempotencyKey": "drill:" + aggregate, "maxRetries": retries, "payload": object{"of": aggregate}})
		return status == 200 || status == 201
	})
	record, _ := answer["record"].(object)
	id, _ = record["id"].(string)
	return id
}

func (d *drilledAPI) awaitState(k drilledKind, id, state string) (detail object) {
	d.t.Helper()
	status := 0
	defer func() {
		if d.t.Failed() {
			d.t.Logf("%s/%s is %d %v", k.path, id, status, detail)
		}
	}()
	meshtest.Await(d.t, k.path+"/"+id+" to be "+state, func() bool {
		status, detail = d.call("GET", k.path+"/"+id, nil)
		return status == 200 && detail["status"] == state
	})
	return detail
}

// notify makes a rule by which a subject is told of failures.
func (d *drilledAPI) notify(k drilledKind) {
	d.t.Helper()
	d.ask("POST", "/notification-rules", object{"name": k.source, "enabled": true, "source": k.source, "consumer": "drill", "receivers": []object{{"kind": "subject"}}}, 201)
}

// awaitNotification waits until the subject was told of a failure, once.
func (d *drilledAPI) awaitNotification(key string) {
	d.t.Helper()
	nc, err := mesh.Connect(d.operatorURL)
	if err != nil {
		d.t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		d.t.Fatal(err)
	}
	meshtest.Await(d.t, "a notification "+key, func() bool {
		stream, err := js.Stream(d.t.Context(), "MESH_NOTIFICATIONS")
		if err != nil {
			return false
		}
		told := 0
		for seq := stream.CachedInfo().State.FirstSeq; seq <= stream.CachedInfo().State.LastSeq; seq++ {
			if msg, err := stream.GetMsg(d.t.Context(), seq); err == nil && strings.Contains(string(msg.Data), `"`+key+`"`) {
				told++
			}
		}
		return told == 1
	})
}

// outcomes are those of the attempts that a detail has, in order.
func outcomes(detail object) (all []string) {
	attempts, _ := detail["attempts"].([]any)
	for _, a := range attempts {
		outcome, _ := a.(object)["outcome"].(string)
		all = append(all, outcome)
	}
	return all
}
