//go:build full

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/logtest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/natstest"
	"jetmesh/internal/lab/testkit/pgtest"
	"jetmesh/mesh"
)

// spanCollector receives OTLP by HTTP and gRPC. await waits for texts in the requests; protobuf leaves strings readable.
func spanCollector(t *testing.T) (url string, await func(texts ...string)) {
	var got logtest.Log
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(&got, "%s %s %s\n", r.URL.Path, r.Header.Get("X-Team"), body)
		if r.ProtoMajor == 2 {
			w.Header().Set("Content-Type", "application/grpc")
			w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
			w.Write(make([]byte, 5)) // an empty message
		}
	}))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	return server.URL, func(texts ...string) {
		t.Helper()
		for _, text := range texts {
			meshtest.Await(t, "the collector to receive "+text, func() bool { return got.Has(text) })
		}
	}
}

func TestDevTakesPortsPrintsAddressesAndExportsSpans(t *testing.T) {
	t.Parallel()
	url, await := spanCollector(t)
	pg, admin := strconv.Itoa(freeport.Take()), fmt.Sprint("127.0.0.1:", freeport.Take())
	dev := clitest.StartDev(t, []string{"OTEL_EXPORTER_OTLP_ENDPOINT=" + url, "OTEL_EXPORTER_OTLP_HEADERS=x-team=blue", "OTEL_BSP_SCHEDULE_DELAY=50"},
		"--data", clitest.PreparedDir(t), "--nats-port", strconv.Itoa(freeport.Take()), "--postgres-port", pg, "--admin-listen", admin, "--prefix", "shop")
	out := dev.Stdout.String()
	if !strings.Contains(dev.DatabaseURL, ":"+pg+"/") || clitest.Exported(out, "JETMESH_ADMIN_URL") != "http://"+admin || clitest.Exported(out, "JETMESH_PREFIX") != "shop" {
		t.Errorf("it prints %s", out)
	}
	for _, role := range mesh.Roles() {
		if !strings.Contains(out, "nats://shop-"+string(role)+":") {
			t.Errorf("no URL of the role %s in %s", role, out)
		}
	}
	await("/v1/traces blue", "create order-booking", "send order-booking", "process order-booking")

	second := clitest.LaunchDev(t, nil, "--data", clitest.PreparedDir(t), "--nats-port", strconv.Itoa(freeport.Take()), "--postgres-port", pg, "--admin-listen", "none")
	second.Wait(exitFailure)
	if !second.Stderr.Has("--postgres-port") {
		t.Errorf("of a port in use it says %s", second.Stderr.String())
	}
	dev.Interrupt()
}

func TestServeExportsSpansByGRPC(t *testing.T) {
	url, await := spanCollector(t)
	server, nc := natstest.Start(t)
	env := meshtest.On(t, pgtest.Pool(t, meshtest.Migrate), nc)
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", url)
	t.Setenv("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc")
	t.Setenv("OTEL_SERVICE_NAME", "shop-relay")
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "50")
	env.Handle(mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	clitest.StartServe(t, env.Pool.Config().ConnString(), server.URL(), "--roles", "relay")
	await("TraceService/Export", "shop-relay", "send orders", env.Write(meshtest.Event("orders"))[0].Row.ID)
}
