//go:build full

package main

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
)

// The drill of an operator: what fails is found, looked at, replayed, skipped and marked, over HTTP alone.
func (d *drilledAPI) operate(k drilledKind) {
	t := d.t
	t.Helper()
	d.mend(false)
	name := "fails-" + k.done
	id := d.enqueue(k, name)
	failed := d.awaitState(k, id, "failed")
	if failed["errorMessage"] != "the ledger is down" || failed["retryCount"] != 1.0 || failed["nextRetryAt"] != nil {
		t.Errorf("want one failure with the ledger's error and no next retry, got %v", failed)
	}
	meshtest.Await(t, "it to be listed and counted", func() bool {
		list := d.ask("GET", k.path+"?status=failed&consumer=drill&aggregateId="+name, nil, 200)
		items, _ := list["items"].([]any)
		groups, _ := d.ask("GET", k.path+"/failure-summary?consumer=drill", nil, 200)["groups"].([]any)
		return len(items) == 1 && items[0].(object)["id"] == id && len(groups) == 1 && groups[0].(object)["exhausted"] == 1.0
	})
	if p := d.ask("POST", k.path+"/replay-batch", object{"filter": object{"consumer": "drill", "status": "failed"}, "dryRun": true}, 200); p["count"] != 1.0 {
		t.Errorf("a dry run counts %v", p)
	}
	d.awaitNotification(fmt.Sprintf("%s:drill:order.tried:%s:%s", k.source, id, failed["errorCode"]))
	d.mend(true)
	d.stop()
	if r := d.ask("POST", k.path+"/"+id+"/replay", object{"reason": "it is back"}, 200); !slices.Contains(k.replayed, fmt.Sprint(r["status"])) || r["retryCount"] != 1.0 {
		t.Errorf("replayed while the service is away: %v", r)
	}
	d.serve()
	done := d.awaitState(k, id, k.done)
	if done["retryCount"] != 1.0 || !slices.Equal(outcomes(done), []string{"failed", "succeeded"}) {
		t.Errorf("done: retryCount %v, attempts %v", done["retryCount"], done["attempts"])
	}
	if p := d.ask("POST", k.path+"/"+id+"/skip", object{}, 409); p["code"] != "illegal_transition" || p["currentStatus"] != k.done {
		t.Errorf("skipped after it was done: %v", p)
	}

	d.mend(false)
	skipped := d.enqueue(k, name+"-skip")
	d.awaitState(k, skipped, "failed")
	if r := d.ask("POST", k.path+"/"+skipped+"/skip", object{"reason": "nobody needs it"}, 200); r["status"] != "skipped" {
		t.Errorf("want the status skipped, got %v", r)
	}
	marked := d.enqueue(k, name+"-mark")
	d.awaitState(k, marked, "failed")
	switch k.done {
	case "succeeded":
		if p := d.ask("POST", k.path+"/"+skipped+"/succeed", object{}, 409); p["currentStatus"] != "skipped" {
			t.Errorf("a skipped command is marked: %v", p)
		}
		d.ask("POST", k.path+"/"+marked+"/replay", object{}, 200)
		d.awaitState(k, marked, "failed")
		d.ask("POST", k.path+"/"+marked+"/succeed", object{"reason": "by hand"}, 200)
	default:
		d.ask("POST", k.path+"/"+marked+"/dispatch", object{"reason": "by hand"}, 200)
	}
	if r := d.awaitState(k, marked, k.done); r["retryCount"].(float64) < 1 {
		t.Errorf("want a retry count of at least 1, got %v", r)
	}
}

// race sends a request while something else happens, and returns whether it won; if not, it must be told the state. Where
// the server was too busy to answer it asks again, and then finds the state that it has made itself.
func (d *drilledAPI) race(path, makes string, beside func(), states ...string) (won bool) {
	d.t.Helper()
	var other sync.WaitGroup
	other.Go(beside)
	status, answer := d.call("POST", path, object{})
	again := status == 0 || status >= 500 || status == 429
	if again {
		meshtest.Await(d.t, path+" to be answered", func() bool {
			status, answer = d.call("POST", path, object{})
			return status == 200 || status == 409
		})
	}
	other.Wait()
	state, _ := answer["currentStatus"].(string)
	switch {
	case status == 200, again && state == makes:
		return true
	case status != 409 || answer["code"] != "illegal_transition" || !slices.Contains(states, state):
		d.t.Errorf("POST %s beside something else: %d %v", path, status, answer)
	}
	return false
}

// races lets operators meet handlers and each other. It returns what must be so for good, by id.
func (d *drilledAPI) races(k drilledKind) (must map[string]string) {
	t := d.t
	t.Helper()
	must = map[string]string{}
	d.mend(false)
	const rounds = 4
	var replays []string
	for i := range rounds {
		id := d.enqueue(k, fmt.Sprintf("fails-%s-twice-%d", k.done, i))
		d.awaitState(k, id, "failed")
		replays = append(replays, id)
	}
	d.mend(true)
	for _, id := range replays {
		other := false
		path := k.path + "/" + id + "/replay"
		states := []string{"pending", "dispatching", "dispatched", "running", "succeeded"}
		won := d.race(path, "pending", func() { other = d.race(path, "pending", func() {}, states...) }, states...)
		if won == other {
			t.Errorf("of two replays of %s: %t and %t", id, won, other)
		}
		must[id] = k.done
	}
	for i := range rounds {
		name := fmt.Sprintf("waits-%s-%d", k.done, i)
		gate := make(chan struct{})
		d.mu.Lock()
		d.gates[name] = gate
		d.mu.Unlock()
		id := d.enqueue(k, name)
		meshtest.Await(t, "its handler to be called", func() bool { return d.called(name) > 0 })
		must[id] = k.done
		if d.race(k.path+"/"+id+"/skip", "skipped", func() { close(gate) }, k.done, "running") {
			must[id] = "skipped"
		}
	}
	for i := range rounds {
		name := fmt.Sprintf("claimed-%s-%d", k.done, i)
		id := d.enqueue(k, name)
		if !d.race(k.path+"/"+id+"/"+k.claimed, k.claimedState, func() {}, k.done, "running") {
			must[id] = k.done
			continue
		}
		must[id] = k.claimedState
		if k.claimedState == "running" {
			if n := d.called(name); n > 0 {
				t.Errorf("an operator has %s, and its handler was called %d times", id, n)
			}
			d.ask("POST", k.path+"/"+id+"/succeed", object{}, 200)
			must[id] = k.done
		}
	}
	return must
}

// fail makes failed ones, and returns a filter that selects them.
func (d *drilledAPI) fail(k drilledKind, n int) (ids []string, filter object) {
	t := d.t
	t.Helper()
	for i := range n {
		ids = append(ids, d.enqueue(k, fmt.Sprintf("fails-%s-batch-%d", k.done, i)))
	}
	filter = object{"consumer": "drill", "status": "failed", "createdFrom": d.ask("GET", k.path+"/"+ids[0], nil, 200)["createdAt"], k.typeField: "order.tried"}
	meshtest.Await(t, "the batch to be there", func() bool {
		return d.ask("POST", k.path+"/replay-batch", object{"filter": filter, "dryRun": true}, 200)["count"] == float64(n)
	})
	return ids, filter
}

func (d *drilledAPI) checkBatch(k drilledKind, ids []string, job string) {
	t := d.t
	t.Helper()
	var ended object
	meshtest.Await(t, "the job to end", func() bool {
		ended = d.ask("GET", "/jobs/"+job, nil, 200)
		return ended["state"] == "succeeded"
	})
	if n := float64(len(ids)); ended["total"] != n || ended["replayed"] != n || ended["done"] != n || ended["refusedCount"] != 0.0 {
		t.Errorf("the job ended as %v", ended)
	}
	for _, id := range ids {
		detail := d.awaitState(k, id, k.done)
		succeeded := 0
		for _, o := range outcomes(detail) {
			if o == "succeeded" {
				succeeded++
			}
		}
		if succeeded != 1 {
			t.Errorf("%s%s has the attempts %v", k.path, id, detail["attempts"])
		}
		if records, _ := detail["records"].([]any); k.done == "dispatched" && (len(records) != 1 || records[0].(object)["generation"] != 1.0) {
			t.Errorf("%s was not replayed once: %v", id, records)
		}
	}
}

// Everything that an operator does with events and commands, over HTTP against a running `jetmesh dev`: single ones and batches,
// against handlers and against each other, and over a kill in mid-batch.
//
//test:slow
func TestDrillOverHTTPAgainstDev(t *testing.T) {
	t.Parallel()
	data, nats, api := clitest.PreparedDir(t), strconv.Itoa(freeport.Take()), strconv.Itoa(freeport.Take())
	args := []string{"--data", data, "--nats-port", nats, "--rate", "0", "--admin-listen", "127.0.0.1:" + api}
	dev := clitest.StartDev(t, nil, args...)
	d := &drilledAPI{t: t, url: "http://127.0.0.1:" + api, http: http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}},
		natsURL: dev.NATSURL, operatorURL: dev.OperatorURL, calls: map[string]int{}, gates: map[string]chan struct{}{}}
	d.serve()
	t.Cleanup(func() { d.stop() })
	kinds := []drilledKind{drilledEvents, drilledCommands}
	must := map[string]map[string]string{}
	for _, k := range kinds {
		d.notify(k)
		d.operate(k)
		must[k.path] = d.races(k)
	}

	const many = 50
	jobs, ids, filters := map[string]string{}, map[string][]string{}, map[string]object{}
	d.mend(false)
	for _, k := range kinds {
		ids[k.path], filters[k.path] = d.fail(k, many)
	}
	d.mend(true)
	for _, k := range kinds {
		// Slowly, and with a budget: an outcome that is lost with the server counts as an attempt.
		job := d.ask("POST", k.path+"/replay-batch", object{"filter": filters[k.path], "perSecond": 10, "resetRetries": true}, 202)
		jobs[k.path], _ = job["id"].(string)
	}
	for _, k := range kinds {
		meshtest.Await(t, "the job to be in its midst", func() bool {
			done, _ := d.ask("GET", "/jobs/"+jobs[k.path], nil, 200)["done"].(float64)
			return done >= 5
		})
	}
	dev.Kill()
	meshtest.Await(t, "Postgres to leave", func() bool { return len(processesIn(t, data)) == 0 })
	dev = clitest.StartDev(t, nil, args...)
	for _, k := range kinds {
		d.checkBatch(k, ids[k.path], jobs[k.path])
		for id, state := range must[k.path] {
			d.awaitState(k, id, state)
		}
	}
	dev.Interrupt()
}
