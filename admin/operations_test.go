//go:build full

package admin_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// A desk is an anonymous admin API, asked from many goroutines.
type desk struct{ *server }

func openDesk(t *testing.T, env *meshtest.Env) *desk {
	t.Helper()
	return &desk{serve(t, env, func(cfg *admin.Config) {
		cfg.Anonymous = true
		cfg.MaxInFlight = 256
	})}
}

// ask returns status, ETag and body; a problem's code stands in the body.
func (d *desk) ask(method, path, body string, headers ...string) (status int, tag string, answer []byte) {
	d.t.Helper()
	req, err := http.NewRequestWithContext(context.WithoutCancel(d.t.Context()), method, d.base+path, strings.NewReader(body))
	if err != nil {
		d.t.Error(err)
		return
	}
	if body != "" {
		req.Header.Set("Content-Type", "application/json")
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	r, err := asker.Do(req)
	if err != nil {
		d.t.Error(err)
		return
	}
	defer r.Body.Close()
	if answer, err = io.ReadAll(r.Body); err != nil {
		d.t.Error(err)
	}
	return r.StatusCode, r.Header.Get("ETag"), answer
}

func (d *desk) event(id string) (client.EventDetail, string) {
	d.t.Helper()
	status, tag, body := d.ask("GET", base+"/events/"+id, "")
	if status != 200 {
		d.t.Fatalf("event: got %d %s; want status 200", status, body)
	}
	return decode[client.EventDetail](d.t, body), tag
}

// A worker handles events as their aggregate says: "down" fails for good until mend is called, "block" waits for release.
type worker struct {
	mended  atomic.Bool
	release chan struct{}
	mu      sync.Mutex
	runs    map[string]int
}

func newWorker() *worker { return &worker{release: make(chan struct{}), runs: map[string]int{}} }

func (w *worker) handle(ctx context.Context, d mesh.Delivery[[]byte]) error {
	w.mu.Lock()
	w.runs[d.ID]++
	w.mu.Unlock()
	switch {
	case d.AggregateID == "block":
		select {
		case <-w.release:
		case <-ctx.Done():
		}
	case d.AggregateID == "down" && !w.mended.Load():
		return mesh.Permanent(errors.New("it is down"))
	}
	return nil
}

func (w *worker) count(id string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.runs[id]
}

func (w *worker) on(consumer string) mesh.Subscription {
	sub := mesh.Handle(mesh.RawRoute(consumer, mesh.AnyType), w.handle)
	sub.Concurrency = 64
	return sub
}

func about(consumer, aggregate string) mesh.Event {
	e := meshtest.Event(consumer)
	e.AggregateID = aggregate
	return e
}

func TestActionsFollowTheStateTable(t *testing.T) {
	t.Parallel()
	meshtest.Jobs(t)
	env := meshtest.New(t)
	d := openDesk(t, env)
	env.Relay(outbox.RelayConfig{})
	w := newWorker()
	defer close(w.release)
	env.Handle(w.on("orders"))
	states := map[string]func() string{
		"pending": func() string { return env.Write(about("nobody", "O-1"))[0].Row.ID },
		"dispatching": func() string {
			id := env.Write(about("orders", "block"))[0].Row.ID
			env.AwaitStatus(id, outbox.StatusDispatching)
			return id
		},
		"dispatched": func() string {
			id := env.Write(about("orders", "O-1"))[0].Row.ID
			env.AwaitStatus(id, outbox.StatusDispatched)
			return id
		},
		"failed": func() string {
			id := env.Write(about("orders", "down"))[0].Row.ID
			env.AwaitStatus(id, outbox.StatusFailed)
			return id
		},
		"skipped": func() string {
			id := env.Write(about("nobody", "O-1"))[0].Row.ID
			if status, _, body := d.ask("POST", base+"/events/"+id+"/skip", `{"reason":"not needed"}`); status != 200 {
				t.Fatalf("skip: got %d %s; want status 200", status, body)
			}
			return id
		},
	}
	allowed := map[string]string{
		"skip": "pending dispatching failed", "fail": "pending dispatching failed", "dispatch": "pending dispatching failed", "replay": "failed skipped",
	}
	for state, make := range states {
		for action, from := range allowed {
			id := make()
			status, tag, body := d.ask("POST", base+"/events/"+id+"/"+action, `{"reason":"by the table"}`)
			if strings.Contains(from, state) {
				if status != 200 || tag == "" {
					t.Errorf("%s of a %s event: got %d %s; want status 200 and an ETag", action, state, status, body)
				}
				row, _ := env.Row(id)
				if want := map[string]string{"skip": "skipped", "dispatch": "dispatched"}[action]; want != "" && row.Status != want {
					t.Errorf("%s of a %s event made it %s; want %s", action, state, row.Status, want)
				}
				if row.RetryCount != 1 && (action == "fail" && state != "failed" || action != "fail" && state == "failed" && action != "replay") {
					t.Errorf("%s of a %s event: retryCount %d; want 1", action, state, row.RetryCount)
				}
				continue
			}
			p := decode[client.Problem](t, body)
			if status != 409 || p.Code != "illegal_transition" || p.CurrentStatus != state {
				t.Errorf("%s of a %s event: got %d %s; want status 409, Code \"illegal_transition\", CurrentStatus %v", action, state, status, body, state)
			}
			if row, _ := env.Row(id); row.Status != state {
				t.Errorf("a refused %s made a %s event %s; want Status %v", action, state, row.Status, state)
			}
		}
	}
}

//test:race
func TestOfAHundredReplaysOneWins(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	d := openDesk(t, env)
	env.Relay(outbox.RelayConfig{})
	w := newWorker()
	env.Handle(w.on("orders"), mesh.Tap("audit", w.on("others")))
	id := env.Write(about("orders", "down"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusFailed)
	w.mended.Store(true)
	won, refused := hundred(d, base+"/events/"+id+"/replay")
	if won != 1 || refused != 99 {
		t.Errorf("%d won, %d were refused with the state", won, refused)
	}
	row := env.AwaitStatus(id, outbox.StatusDispatched)
	if n := w.count(id); n != 2 || row.RetryCount != 1 {
		t.Errorf("the handler ran %d times, retryCount %d", n, row.RetryCount)
	}
}

// hundred asks for the same thing a hundred times at once.
func hundred(d *desk, path string) (won, refused int) {
	results := make(chan string, 100)
	for range 100 {
		go func() {
			status, _, body := d.ask("POST", path, `{}`)
			var p client.Problem
			json.Unmarshal(body, &p)
			results <- fmt.Sprintf("%d %s", status, p.Code)
			if status == 409 && p.CurrentStatus == "" {
				d.t.Errorf("a refusal without the state: got %s; want currentStatus to be set", body)
			}
		}()
	}
	for range 100 {
		switch r := <-results; r {
		case "200 ":
			won++
		case "409 illegal_transition":
			refused++
		default:
			d.t.Errorf("got answer %s; want a success or a 409", r)
		}
	}
	return won, refused
}

// Whatever an operator decides while the handler ends: one of the two wins, and the API says which.
//
//test:race
func TestDecisionAgainstAFinishingHandlerHasOneWinner(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	d := openDesk(t, env)
	env.Relay(outbox.RelayConfig{})
	var mu sync.Mutex
	gates := map[string]chan struct{}{}
	gate := func(id string) chan struct{} {
		mu.Lock()
		defer mu.Unlock()
		if gates[id] == nil {
			gates[id] = make(chan struct{})
		}
		return gates[id]
	}
	m, _ := env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(ctx context.Context, del mesh.Delivery[[]byte]) error {
		if del.Generation > 0 {
			return nil
		}
		select {
		case <-gate(del.ID):
		case <-ctx.Done():
		}
		return nil
	}))
	for i := range 12 {
		id := env.Write(about("orders", "O-1"))[0].Row.ID
		env.AwaitStatus(id, outbox.StatusDispatching)
		action := []string{"skip", "dispatch"}[i%2]
		go close(gate(id))
		status, _, body := d.ask("POST", base+"/events/"+id+"/"+action, `{}`)
		won := map[string]string{"skip": outbox.StatusSkipped, "dispatch": outbox.StatusDispatched}[action]
		switch status {
		case 200:
			row := env.AwaitStatus(id, won)
			if row.Generation != 1 {
				t.Errorf("%s won, and the row is %+v", action, row)
			}
		case 409:
			if p := decode[client.Problem](t, body); p.CurrentStatus != outbox.StatusDispatched {
				t.Errorf("%s lost: got %s; want CurrentStatus %v", action, body, outbox.StatusDispatched)
			}
			env.AwaitStatus(id, outbox.StatusDispatched)
			if rec, _, err := engine.Of(m).Ledger.Record(t.Context(), "orders", id); err != nil || rec != nil && rec.Status != meshtype.RecordDispatched {
				t.Errorf("%s lost, and the record is %+v, %v", action, rec, err)
			}
		default:
			t.Errorf("%s: got %d %s; want 200 or 409", action, status, body)
		}
	}
}

func TestIfMatchRefusesWhatHasChanged(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	d := openDesk(t, env)
	env.Relay(outbox.RelayConfig{})
	w := newWorker()
	_, stop := env.Handle(w.on("orders"))
	id := env.Write(about("orders", "down"))[0].Row.ID
	env.AwaitStatus(id, outbox.StatusFailed)
	stop() // or the retry that follows the operator's word moves the row on
	_, before := d.event(id)
	if status, _, body := d.ask("POST", base+"/events/"+id+"/fail", `{}`, "If-Match", before); status != 200 {
		t.Fatalf("fail at the version seen: %d %s", status, body)
	}
	_, after := d.event(id)
	if before == after {
		t.Error("the ETag outlived a transition")
	}
	status, _, body := d.ask("POST", base+"/events/"+id+"/skip", `{}`, "If-Match", before)
	if p := decode[client.Problem](t, body); status != 412 || p.Code != "precondition_failed" {
		t.Errorf("skip at an old version: %d %s", status, body)
	}
	if row, _ := env.Row(id); row.Status != outbox.StatusFailed {
		t.Errorf("it is %s; want Status %v", row.Status, outbox.StatusFailed)
	}
}

func TestTraceTellsAWholeLifeInOrder(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	d := openDesk(t, env)
	env.Relay(outbox.RelayConfig{})
	w := newWorker()
	env.Handle(w.on("orders"))
	e := about("orders", "down")
	e.IdempotencyKey = "shop:order:create:7"
	e.TraceID = "trace-of-7"
	id := env.Write(e)[0].Row.ID
	env.AwaitStatus(id, outbox.StatusFailed)
	meshtest.Await(t, "the dead letter in the trace", func() bool { // the relay removes it once the event is settled
		_, _, body := d.ask("GET", base+"/trace/"+id, "")
		return strings.Contains(string(body), `"dead-letter"`)
	})
	w.mended.Store(true)
	if status, _, body := d.ask("POST", base+"/events/"+id+"/replay", `{"reason":"it is back"}`); status != 200 {
		t.Fatalf("replay: got %d %s; want status 200", status, body)
	}
	env.AwaitStatus(id, outbox.StatusDispatched)
	for _, key := range []string{id, "shop:order:create:7", "trace-of-7", "down"} {
		want := []string{"event pending", "attempt failed", "attempt succeeded", "settled dispatched"}
		var last []byte
		defer func() {
			if t.Failed() {
				t.Logf("%s", last)
			}
		}()
		meshtest.Await(t, "the trace of "+key, func() bool {
			status, _, body := d.ask("GET", base+"/trace/"+key, "")
			last = body
			if status != 200 {
				return false
			}
			trace := decode[client.Trace](t, body)
			next, record := 0, false
			for _, it := range trace.Items {
				if next < len(want) && string(it.Kind)+" "+it.Status == want[next] {
					next++
				}
				record = record || it.Kind == "record" && it.Subscription == "orders" && it.Status == meshtype.RecordDispatched
			}
			return next == len(want) && record && trace.Incomplete == nil
		})
	}
	status, _, body := d.ask("GET", base+"/trace/unknown", "")
	if p := decode[client.Problem](t, body); status != 404 || p.Code != "not_found" {
		t.Errorf("an unknown id: got %d %s; want status 404, Code \"not_found\"", status, body)
	}
}

// Dead letters of an owner and of a tap are replayed to whom they belong, once, and go.
func TestDeadLetterIsReplayedOnceToItsSubscription(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	d := openDesk(t, env)
	env.Relay(outbox.RelayConfig{})
	owner, tap := newWorker(), newWorker()
	owner.mended.Store(true)
	m, _ := env.Handle(owner.on("orders"), mesh.Tap("audit", tap.on("orders")), owner.on("bills"))
	meshtest.Await(t, "the subscriptions", func() bool { // what was written before a tap began is not the tap's
		list, err := engine.Of(m).Registry.Durables(t.Context())
		return err == nil && len(list) == 3
	})
	tapped := env.Write(about("orders", "down"))[0].Row.ID
	copyID := tapCopy(tapped, "audit-on-orders")
	env.AwaitStatus(tapped, outbox.StatusDispatched)
	owner.mended.Store(false)
	owned := env.Write(about("bills", "down"))[0].Row.ID
	env.AwaitStatus(owned, outbox.StatusFailed)
	letters := func() map[string]int64 {
		status, _, body := d.ask("GET", base+"/dead-letters", "")
		if status != 200 {
			t.Fatalf("list: got %d %s; want status 200", status, body)
		}
		found := map[string]int64{}
		for _, l := range decode[client.DeadLetterPage](t, body).Items {
			found[l.Subscription] = l.Seq
		}
		return found
	}
	meshtest.Await(t, "both dead letters", func() bool { return len(letters()) == 2 })
	seqs := letters()
	meshtest.Await(t, "the dead letter in the event's detail", func() bool {
		detail, _ := d.event(copyID)
		return len(detail.DeadLetters) == 1 && detail.DeadLetters[0] == seqs["audit"] && len(detail.Records) == 1 && detail.Records[0].Subscription == "audit" && detail.Records[0].Exhausted
	})
	owner.mended.Store(true)
	tap.mended.Store(true)
	for subscription, seq := range seqs {
		path := fmt.Sprintf("%s/dead-letters/%d", base, seq)
		var won atomic.Int32
		var wg sync.WaitGroup
		for range 20 {
			wg.Go(func() {
				switch status, _, body := d.ask("POST", path+"/replay", `{}`); status {
				case 200:
					won.Add(1)
				case 404, 409:
				default:
					t.Errorf("replay: got %d %s; want one success, and a refusal for the other requests", status, body)
				}
			})
		}
		wg.Wait()
		if won.Load() != 1 {
			t.Errorf("%s: got %d replays won; want 1", subscription, won.Load())
		}
		if status, _, _ := d.ask("GET", path, ""); status != 404 {
			t.Errorf("%s: the dead letter is still there: %d", subscription, status)
		}
	}
	env.AwaitStatus(owned, outbox.StatusDispatched)
	env.AwaitStatus(copyID, outbox.StatusDispatched)
	if owner.count(owned) != 2 || tap.count(tapped) != 2 || owner.count(tapped) != 1 {
		t.Errorf("runs: owner %d and %d, tap %d; want 2, 1 and 2", owner.count(owned), owner.count(tapped), tap.count(tapped))
	}
}

func TestEnqueueKeepsBytesAndKnowsWhatExists(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	d := openDesk(t, env)
	raw := "{ \"b\": 1.0,\t\"a\":\"<&\\u00e9>\" }"
	status, tag, body := d.ask("POST", base+"/events", `{"consumer":"nobody","eventType":"a.b","aggregateType":"x","aggregateId":"1","idempotencyKey":"k:1","maxRetries":0,"headers":{"x-shop":"7"},"payload":`+raw+`}`)
	made := decode[client.EventEnqueued](t, body)
	if status != 201 || tag == "" || made.Existing || made.Record.Status != "pending" || made.Record.Headers["x-shop"] != "7" {
		t.Fatalf("enqueue: got %d %s; want status 201, an ETag, and a new pending event with its header", status, body)
	}
	if row, _ := env.Row(made.Record.Id); string(row.Payload) != raw || row.MaxRetries != mesh.NoRetries {
		t.Errorf("got row %+v; want Payload %v, MaxRetries %v", row, raw, mesh.NoRetries)
	}
	if status, _, body := d.ask("GET", base+"/events/"+made.Record.Id, ""); status != 200 || !strings.Contains(string(body), raw) {
		t.Errorf("detail: got %d %s; want status 200 and the payload %s", status, body, raw)
	}
	status, tag, body = d.ask("POST", base+"/events", `{"consumer":"nobody","eventType":"a.b","aggregateType":"x","aggregateId":"1","idempotencyKey":"k:1","payload":{}}`)
	if again := decode[client.EventEnqueued](t, body); status != 200 || !again.Existing || !again.Differs || again.Record.Id != made.Record.Id || tag == "" {
		t.Errorf("enqueue again: got %d %s; want status 200, an ETag, and the first event with existing and differs set", status, body)
	}
	bytes := []byte{0, 1, 0xff, '"'}
	status, _, body = d.ask("POST", base+"/events", `{"consumer":"nobody","eventType":"a.b","aggregateType":"x","aggregateId":"1","contentType":"application/octet-stream","payloadBase64":"`+base64.StdEncoding.EncodeToString(bytes)+`"}`)
	binary := decode[client.EventEnqueued](t, body)
	if status != 201 || binary.Record.PayloadBase64 != base64.StdEncoding.EncodeToString(bytes) {
		t.Fatalf("binary: got %d %s; want status 201 and the same bytes in payloadBase64", status, body)
	}
	if row, _ := env.Row(binary.Record.Id); string(row.Payload) != string(bytes) {
		t.Errorf("got payload %x; want %x", row.Payload, bytes)
	}
}

// A tap's failure counts for its own consumer. An event that was skipped without an owner is in no record, and counts.
func TestSummaryCountsWhatFailedAtOwnersOrWasSkipped(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	d := openDesk(t, env)
	env.Relay(outbox.RelayConfig{})
	owner, tap := newWorker(), newWorker()
	m, _ := env.Handle(owner.on("bills"), newWorkerMended().on("orders"), mesh.Tap("audit", tap.on("orders")))
	meshtest.Await(t, "the subscriptions", func() bool {
		list, err := engine.Of(m).Registry.Durables(t.Context())
		return err == nil && len(list) == 3
	})
	env.AwaitStatus(env.Write(about("bills", "down"))[0].Row.ID, outbox.StatusFailed)
	env.Write(about("orders", "down"))
	id := env.Write(about("nobody", "O-1"))[0].Row.ID
	if status, _, body := d.ask("POST", base+"/events/"+id+"/skip", `{}`); status != 200 {
		t.Fatalf("skip: got %d %s; want status 200", status, body)
	}
	meshtest.Await(t, "the summary", func() bool {
		status, _, body := d.ask("GET", base+"/events/failure-summary", "")
		if status != 200 {
			return false
		}
		s := decode[client.EventSummary](t, body)
		if len(s.Groups) != 3 || !s.Freshness.Complete {
			return false
		}
		copies, a, b := s.Groups[0], s.Groups[1], s.Groups[2]
		return copies.Consumer == "audit-on-orders" && copies.Exhausted == 1 &&
			a.Consumer == "bills" && a.Status == "failed" && a.Total == 1 && a.Exhausted == 1 && b.Consumer == "nobody" && b.Status == "skipped" && b.Total == 1 && b.Retryable == 0
	})
}

func newWorkerMended() *worker {
	w := newWorker()
	w.mended.Store(true)
	return w
}

func TestSubscriptionsShowWhatWaitsAndArePaused(t *testing.T) {
	t.Parallel()
	env := meshtest.New(t)
	d := openDesk(t, env)
	env.Relay(outbox.RelayConfig{})
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error {
		return mesh.RetryAfter(10*time.Minute, errors.New("later"))
	}))
	env.AwaitStatus(env.Write(about("orders", "O-1"))[0].Row.ID, outbox.StatusFailed)
	path := base + "/subscriptions/orders"
	meshtest.Await(t, "the event that waits for its retry", func() bool {
		_, _, body := d.ask("GET", path, "")
		s := decode[client.Subscription](t, body)
		return s.Exists && s.Kind == "owner" && s.AckPending == 1 && s.Parked == 1 && s.Lag == 0
	})
	until := time.Now().Add(time.Hour).UTC().Truncate(time.Second)
	status, _, body := d.ask("POST", path+"/pause", fmt.Sprintf(`{"until":%q}`, until.Format(time.RFC3339)))
	if s := decode[client.Subscription](t, body); status != 200 || !s.Paused || !s.PausedUntil.Equal(until) {
		t.Errorf("pause: got %d %s; want status 200, paused until %s", status, body, until)
	}
	env.Write(about("orders", "O-2"))
	meshtest.Await(t, "an event that is held", func() bool {
		_, _, body := d.ask("GET", base+"/subscriptions", "")
		list := decode[client.SubscriptionList](t, body).Items
		return len(list) == 1 && list[0].Lag == 1 && list[0].Paused
	})
	status, _, body = d.ask("POST", path+"/resume", `{}`)
	if s := decode[client.Subscription](t, body); status != 200 || s.Paused {
		t.Errorf("resume: got %d %s; want status 200, Paused false", status, body)
	}
	meshtest.Await(t, "both to have been delivered", func() bool {
		_, _, body := d.ask("GET", path, "")
		s := decode[client.Subscription](t, body)
		return s.AckPending == 2 && s.Lag == 0
	})
	status, _, body = d.ask("GET", base+"/relays", "")
	if list := decode[client.RelayList](t, body).Items; status != 200 || len(list) != 1 || list[0].LeaseHolder == "" || list[0].Source == "" {
		t.Errorf("relays: got %d %s; want status 200 and one relay with a lease holder and a source", status, body)
	}
}
