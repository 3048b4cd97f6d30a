package travel_test

import (
	"context"
	"maps"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"jetmesh/internal/engine/travel"
	"jetmesh/internal/message/lineage"
	"jetmesh/mesh"
)

type headers = map[string]string

func TestHeadersOfJetmeshCannotBeListed(t *testing.T) {
	t.Parallel()
	if err := (travel.List{"tenant", "baggage", "X-Request-Id"}).Check(); err != nil {
		t.Error(err)
	}
	for _, names := range []string{
		"traceparent", "ce-id", "Nats-Msg-Id", "mesh-after", "jetmesh-event-id", "Flow-Key", "webhook.url", "webhook-id",
		"", "a b", "Tenant", "Baggage", "region,Region", "a,b,c,d,e,f,g,h,i,j,k,l,m,n,o,p,q",
	} {
		if err := travel.List(strings.Split(names, ",")).Check(); err == nil || !strings.Contains(err.Error(), "contextHeaders") {
			t.Errorf("%q: got %v, want an error that names the setting", names, err)
		}
	}
}

func TestEventGetsOnlyTheTenantAndTheListedHeadersThatItLacks(t *testing.T) {
	t.Parallel()
	ctx := travel.Only(mesh.WithHeader(t.Context(), "hidden", "1"), headers{"tenant": "acme", "region": "eu", "session": "s", "user": "ada"})
	ctx = mesh.WithHeader(ctx, "user", "")
	for name, c := range map[string]struct{ own, want headers }{
		"none":         {nil, headers{"tenant": "acme", "region": "eu"}},
		"its own":      {headers{"tenant": "zeta"}, headers{"tenant": "zeta", "region": "eu"}},
		"empty":        {headers{"tenant": ""}, headers{"tenant": "", "region": "eu"}},
		"another case": {headers{"Region": "us"}, headers{"tenant": "acme", "Region": "us"}},
	} {
		before := maps.Clone(c.own)
		e := mesh.Event{Headers: c.own}
		travel.List{"region", "user", "hidden"}.Fill(ctx, &e)
		if !maps.Equal(e.Headers, c.want) || !maps.Equal(c.own, before) {
			t.Errorf("%s: got %v, want %v; the caller's map is %v", name, e.Headers, c.want, c.own)
		}
	}
}

func TestLargeBaggageStaysBehindWithAWarning(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	ctx := zerolog.New(&log).WithContext(t.Context())
	for size, travels := range map[int]bool{2048: true, 2049: false} {
		e := mesh.Event{Type: t.TempDir()} // each type has one warning
		log.Reset()
		travel.List{lineage.Baggage}.Fill(mesh.WithHeader(ctx, lineage.Baggage, "k="+strings.Repeat("v", size-2)), &e)
		if len(e.Headers[lineage.Baggage]) == size != travels || strings.Contains(log.String(), "does not travel") == travels {
			t.Errorf("of %d bytes, %d travel, and the log has %q", size, len(e.Headers[lineage.Baggage]), log.String())
		}
	}
}

func TestEventInABatchGetsOnlyTheHeadersOfItsCause(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	of := func(id, tenant string) context.Context {
		return mesh.WithHeader(lineage.Handling(t.Context(), lineage.Cause{ID: id}, nil), "tenant", tenant)
	}
	events := []context.Context{of("1", "acme"), of("2", "")}
	ctx := lineage.HandlingBatch(zerolog.New(&log).WithContext(t.Context()), events)
	for i, want := range []string{"acme", ""} {
		for _, writing := range append(events, ctx) {
			var e mesh.Event
			e.Trace(events[i])
			travel.List{"tenant"}.Fill(writing, &e)
			if e.Headers["tenant"] != want || log.Len() > 0 {
				t.Errorf("got %v and the log %q, want the tenant %q", e.Headers, log.String(), want)
			}
		}
	}
	e := mesh.Event{Type: t.TempDir()}
	travel.List{"tenant", "unused"}.Fill(ctx, &e)
	if e.Headers != nil || strings.Count(log.String(), "whole batch") != 1 {
		t.Errorf("got %v and the log %q, want no header and one warning", e.Headers, log.String())
	}
}

func TestContextWithoutATenantAllocatesNothing(t *testing.T) {
	ctx := mesh.WithHeader(t.Context(), "region", "eu")
	var e mesh.Event
	if n := testing.AllocsPerRun(10, func() { travel.List(nil).Fill(ctx, &e) }); n != 0 || e.Headers != nil {
		t.Errorf("%v allocations, and the headers %v", n, e.Headers)
	}
}
