//go:build full

package admin_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

func orderEvent(consumer, order string) mesh.Event {
	e := meshtest.Event(consumer)
	e.AggregateType = "order"
	e.AggregateID = order
	return e
}

func unansweredOf(asked []client.OutboxAnswer) (names []string) {
	for _, o := range asked {
		if !o.Answered {
			names = append(names, o.Name)
		}
	}
	return names
}

func TestSearchAndTraceCoverAllOutboxesAndNameTheMissing(t *testing.T) {
	t.Parallel()
	names := []string{"shop", "billing", "depot"}
	servers, _ := servedOutboxes(t, names...)
	shop := servers[0]
	var want []string // newest first
	outboxOf := map[string]string{}
	for _, i := range []int{0, 1, 1, 2, 0, 0, 0, 0, 1, 2, 0} {
		id := servers[i].env.Write(orderEvent("mail", "O/2"))[0].Row.ID
		want = slices.Insert(want, 0, id)
		outboxOf[id] = names[i]
	}

	var got []string
	for cursor, first := "", true; first || cursor != ""; first = false {
		path := "/events?outbox=*&limit=3&aggregateId=O%2F2"
		if !first {
			path += "&cursor=" + url.QueryEscape(cursor)
		}
		page := decoded[client.EventPage](shop, "GET", path, "")
		for _, e := range page.Items {
			got = append(got, e.Id)
			if e.Outbox != outboxOf[e.Id] {
				t.Errorf("event %s: got outbox %q, want %q", e.Id, e.Outbox, outboxOf[e.Id])
			}
		}
		cursor = page.NextCursor
		if first { // a new event must not shift the later pages
			id := shop.env.Write(orderEvent("mail", "O/2"))[0].Row.ID
			outboxOf[id] = "shop"
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("the pages: got %v, want %v", got, want)
	}

	traced := func(trace client.Trace) map[string]string {
		found := map[string]string{}
		for _, item := range trace.Items {
			found[item.EventId], _ = item.Details["outbox"].(string)
		}
		return found
	}
	// While NATS is slow, a trace leaves out more parts.
	traceWithout := func(missing ...string) (trace client.Trace) {
		meshtest.Await(t, fmt.Sprintf("a trace that lacks only %q", missing), func() bool {
			trace = decoded[client.Trace](shop, "GET", "/trace/O%2F2?outbox=*", "")
			t.Logf("the trace lacks %q", trace.Incomplete)
			return slices.Equal(trace.Incomplete, missing)
		})
		return trace
	}
	if got := traced(traceWithout()); !maps.Equal(got, outboxOf) {
		t.Errorf("the trace: got %v, want %v", got, outboxOf)
	}
	if trace := decoded[client.Trace](shop, "GET", "/trace/O%2F2", ""); len(traced(trace)) != 7 || trace.Asked != nil {
		t.Errorf("the trace without the parameter: got %v and %v, want shop's 7 events alone", traced(trace), trace.Asked)
	}
	inDepot := want[1]
	if e := decoded[client.EventDetail](shop, "GET", "/events/"+inDepot+"?outbox=*", ""); e.Outbox != "depot" {
		t.Errorf("got the event from outbox %q, want depot", e.Outbox)
	}
	meshtest.Await(t, "404 for an unknown id", func() bool { return shop.ask("GET", base+"/trace/nothing?outbox=*", "").is(404, "not_found") })
	if r := shop.ask("GET", base+"/events?outbox=*&cursor=forged", ""); !r.is(422, "invalid_cursor") {
		t.Errorf("a forged cursor: got %s, want 422", r)
	}

	servers[2].stop()
	trace := traceWithout("outbox depot")
	if got := len(traced(trace)); got != 10 {
		t.Errorf("the trace without depot: got %d events, want 10", got)
	}
	relays := decoded[client.RelayList](shop, "GET", "/relays?outbox=*", "")
	for what, asked := range map[string][]client.OutboxAnswer{
		"trace": trace.Asked, "relays": relays.Asked, "events": decoded[client.EventPage](shop, "GET", "/events?outbox=*", "").Asked,
		"published events": decoded[client.PublishedEventPage](shop, "GET", "/published-events?outbox=*", "").Asked,
	} {
		if missing := unansweredOf(asked); len(asked) != 3 || !slices.Equal(missing, []string{"depot"}) {
			t.Errorf("%s: got %+v, want three outboxes of which depot did not answer", what, asked)
		}
	}
	if r := shop.ask("GET", base+"/events/"+inDepot+"?outbox=*", ""); r.status != 503 || !strings.Contains(r.problem.Detail, "depot") {
		t.Errorf("an event of the missing outbox: got %s, want 503 that names depot", r)
	}
}

//test:slow
func TestOverviewOfAllOutboxesShowsEachProblemOnceUntilRetired(t *testing.T) {
	t.Parallel()
	servers, stopRelays := servedOutboxes(t, "shop", "billing")
	shop, billing := servers[0], servers[1]
	shop.admin.Peers().SetSilentAfter(0)
	shop.env.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return mesh.Permanent(errors.New("no mailbox")) }))
	billing.env.Write(meshtest.Event("mail"))
	billing.env.AwaitCount(outbox.StatusFailed, 1)
	var o client.Overview
	awaitCauses := func(want ...string) {
		t.Helper()
		meshtest.Await(t, fmt.Sprint("the causes ", want), func() bool {
			shop.ask("GET", base+"/outboxes", "") // makes the server look at the relays
			var got []string
			o = decoded[client.Overview](shop, "GET", "/overview?outbox=*", "")
			for _, c := range o.Causes {
				got = append(got, c.Outbox+" "+string(c.Code))
			}
			return slices.Equal(slices.Sorted(slices.Values(got)), want)
		})
	}
	awaitCauses("billing events-failing")
	meshtest.Await(t, "a command that runs in billing", func() bool {
		o = decoded[client.Overview](shop, "GET", "/overview?outbox=*", "")
		return len(o.Causes) == 1 && strings.HasSuffix(o.Causes[0].Command, " --outbox billing") && o.State == "attention" && o.Asked[1].Problems == 1
	})
	if letters := decoded[client.DeadLetterPage](shop, "GET", "/dead-letters", "").Items; len(letters) != 1 || letters[0].Outbox != "billing" {
		t.Errorf("got the dead letters %+v, want one of billing", letters)
	}
	var report client.DoctorReport
	var checks map[string][]string
	meshtest.Await(t, "both outboxes to answer in time", func() bool {
		report = decoded[client.DoctorReport](shop, "GET", "/doctor?outbox=*", "")
		checks = map[string][]string{}
		for _, f := range report.Findings {
			checks[f.Check] = append(checks[f.Check], f.Outbox)
		}
		return checks["outboxes.unanswered"] == nil
	})
	if !slices.Equal(checks["relay.lease"], []string{"shop", "billing"}) || !slices.Equal(checks["nats.limits"], []string{""}) {
		t.Errorf("got the checks %q, want relay.lease for each outbox and nats.limits once", checks)
	}

	stopRelays[1]()
	awaitCauses("billing events-failing", "billing relay-silent")
	for name, why := range map[string]string{"billing": "running admin server", "shop": "own"} {
		if r := shop.retire(name); !r.is(409, "conflict") || !strings.Contains(r.problem.Detail, why) {
			t.Errorf("retire %s: got %s, want 409 with %q", name, r, why)
		}
	}
	billing.stop()
	awaitCauses("billing events-failing", "billing outbox-unanswered", "billing relay-silent")
	if !strings.Contains(o.Verdict, "1 of 2 outboxes did not answer: billing") {
		t.Errorf("got the verdict %q, want one that names billing", o.Verdict)
	}
	if own := decoded[client.Overview](shop, "GET", "/overview", ""); slices.ContainsFunc(own.Causes, func(c client.Cause) bool { return c.Kind == "relay" }) {
		t.Errorf("without the parameter: got %+v, want no cause about billing's relay", own.Causes)
	}
	report = decoded[client.DoctorReport](shop, "GET", "/doctor?outbox=*", "")
	if !slices.ContainsFunc(report.Findings, func(f client.DoctorFinding) bool { return f.Check == "outboxes.silent" && f.Outbox == "billing" }) {
		t.Errorf("got %+v, want outboxes.silent for billing", report.Findings)
	}
	if r := shop.retire("billing"); r.status != 200 {
		t.Fatalf("retire billing: got %s, want 200", r)
	}
	awaitCauses(" events-failing") // the failure record stays until it expires
}

func TestEraseInAllOutboxesReportsEach(t *testing.T) {
	t.Parallel()
	servers, _ := servedOutboxes(t, "shop", "billing")
	shop, billing := servers[0], servers[1]
	shop.env.Handle(mesh.Handle(mesh.RawRoute("mail", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	handled := shop.env.Write(orderEvent("mail", "O-2"))[0].Row.ID
	pending := billing.env.Write(orderEvent("nobody", "O-2"))[0].Row.ID
	shop.env.AwaitStatus(handled, outbox.StatusDispatched)

	const aggregate = `{"aggregateType":"order","aggregateId":"O-2"`
	if r := shop.ask("POST", base+"/erasures?outbox=*", aggregate+"}", "Authorization: Bearer "+shop.newToken("ann", "operator")); !r.is(403, "permission_denied") {
		t.Errorf("an operator's erasure: got %s, want 403", r)
	}
	erase := func(options, wantResults string, wantErased ...bool) {
		t.Helper()
		var started client.ErasureJobs
		meshtest.Await(t, "a job in each outbox", func() bool {
			started = decoded[client.ErasureJobs](shop, "POST", "/erasures?outbox=*", aggregate+options+"}")
			return len(started.Items) == 2
		})
		results := ""
		for _, job := range started.Items {
			results += job.Outbox + " "
			meshtest.Await(t, "the job to end", func() bool {
				job = decoded[client.Job](shop, "GET", "/jobs/"+job.Id, "")
				return job.Result != ""
			})
			results += fmt.Sprintf("%s with %d unfinished; ", job.Result, len(job.Erasure.Unfinished))
		}
		first, _ := shop.env.Row(handled)
		second, _ := billing.env.Row(pending)
		erased := []bool{first.ContentType == mesh.ErasedContentType, second.ContentType == mesh.ErasedContentType}
		if !strings.HasPrefix(results, wantResults) || !slices.Equal(erased, wantErased) {
			t.Fatalf("with %q: got %q and erased %v, want %q and %v", options, results, erased, wantResults, wantErased)
		}
	}
	erase(`,"dryRun":true`, "shop complete with 0 unfinished; billing complete with 1 unfinished", false, false)
	erase("", "shop complete with 0 unfinished; billing refused with 1 unfinished", true, false)
	erase(`,"skipUnfinished":true`, "shop complete with 0 unfinished; billing complete", true, true)
}
