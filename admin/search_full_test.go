//go:build full

package admin_test

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/lab/testkit/meshtest"
)

func TestTraceFindsAnAggregateAsViewsPrintIt(t *testing.T) {
	t.Parallel()
	servers, _ := servedOutboxes(t, "shop", "depot")
	shop, depot := servers[0], servers[1]
	write := func(s *server, aggregateType, id string) string {
		e := meshtest.Event("mail")
		e.AggregateType, e.AggregateID = aggregateType, id
		return s.env.Write(e)[0].Row.ID
	}
	order, parcel := write(shop, "order", "O-24"), write(depot, "parcel", "O-24")
	ann, odd := write(shop, "customer", "ann@example.com"), write(depot, "sales order", "eu/a b:c")
	file, literal := write(shop, "file", "a"), write(depot, "path", "file/a")
	write(depot, "file", "a")
	check := func(path, query string, want ...string) {
		t.Helper()
		slices.Sort(want)
		var inTimeline, inTree []string
		for _, item := range decoded[client.Trace](shop, "GET", "/trace/"+path+query, "").Items {
			if item.Kind == "event" {
				inTimeline = append(inTimeline, item.EventId)
			}
		}
		for _, node := range decoded[client.TraceTree](shop, "GET", "/trace/"+path+"/tree"+query, "").Nodes {
			if node.AggregateId != "" {
				inTree = append(inTree, node.RecordId)
			}
		}
		for view, got := range map[string][]string{"timeline": inTimeline, "tree": inTree} {
			if !slices.Equal(slices.Sorted(slices.Values(got)), want) {
				t.Errorf("the %s of %s%s has %v, want %v", view, path, query, got, want)
			}
		}
	}
	for text, want := range map[string][]string{
		"O-24": {order, parcel}, "parcel/O-24": {parcel}, "order O-24": {order}, "ann@example.com": {ann}, "customer/ann@example.com": {ann},
		"eu/a b:c": {odd}, "sales order/eu/a b:c": {odd}, "file/a": {literal},
	} {
		check(url.PathEscape(text), "?outbox=*", want...)
	}
	check("file%2Fa", "", file)
	longest := strings.Repeat("x", 255)
	check(longest+"%2F"+longest, "", write(shop, longest, longest))
	check("parcel%2FO-24", "?outbox=depot", parcel)

	// Some proxies decode the slash.
	for _, path := range []string{"/trace/parcel/O-24?outbox=*", "/trace/parcel/O-24/tree?outbox=depot"} {
		if r := shop.raw("GET", base+path, "", []string{"Authorization: Bearer " + shop.token}); r.status != 200 || !strings.Contains(string(r.body), parcel) {
			t.Errorf("%s: got %s, want the parcel's event", path, r)
		}
	}
	var r reply
	meshtest.Await(t, "a complete search", func() bool {
		r = shop.ask("GET", base+"/trace/invoice%2FO-24?outbox=*", "")
		return r.status != 503
	})
	if !r.is(404, "not_found") || !strings.Contains(r.problem.Detail, "invoice/O-24") || !strings.Contains(r.problem.Detail, "payloads") {
		t.Errorf("got %s, want a 404 that names the text, and tells how to search payloads", r)
	}
}
