package natsd

import (
	"os"
	"strings"
	"testing"
)

func TestClusterExampleIsLoadedByTheServer(t *testing.T) {
	const file = "../../../examples/nats-cluster.conf"
	for key, value := range map[string]string{
		"NATS_NAME": "n1", "NATS_HOST": "10.0.0.1",
		"NATS_ROUTE_1": "nats://10.0.0.1:6222", "NATS_ROUTE_2": "nats://10.0.0.2:6222", "NATS_ROUTE_3": "nats://10.0.0.3:6222",
		"JETMESH_RELAY_PASSWORD": "r", "JETMESH_HANDLER_PASSWORD": "h", "JETMESH_WEBHOOK_PASSWORD": "w", "JETMESH_ADMIN_PASSWORD": "a",
	} {
		t.Setenv(key, value)
	}
	opts, err := options(Config{ConfigFile: file, StoreDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	if opts.ServerName != "n1" || opts.Host != "10.0.0.1" || opts.Cluster.Name != "jetmesh" || opts.Cluster.Host != "10.0.0.1" || opts.Cluster.Port != 6222 || len(opts.Routes) != 3 ||
		opts.Routes[2].Host != "10.0.0.3:6222" || !opts.JetStream || opts.JetStreamMaxStore == 0 {
		t.Errorf("got options %+v, want server n1 of cluster jetmesh on 10.0.0.1:6222, with three routes and a JetStream store limit", opts)
	}
	for _, name := range []string{"JETMESH_RELAY_PASSWORD", "JETMESH_ADMIN_PASSWORD"} {
		t.Setenv(name, "")
		if _, err := options(Config{ConfigFile: file, StoreDir: t.TempDir()}); err == nil || !strings.Contains(err.Error(), "empty password") {
			t.Errorf("without %s: got %v, want an error about an empty password", name, err)
		}
		t.Setenv(name, "x")
	}
	if err := os.Unsetenv("NATS_ROUTE_2"); err != nil {
		t.Fatal(err)
	}
	if _, err := options(Config{ConfigFile: file, StoreDir: t.TempDir()}); err == nil {
		t.Error("the configuration loaded without a route, want an error")
	}
}
