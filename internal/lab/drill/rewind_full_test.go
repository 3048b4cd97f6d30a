//go:build full && unix

package drill

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"jetmesh/internal/obs/version"
)

// The fault Rewind, without the rest of the drill.
func TestShopWithstandsRewinds(t *testing.T) {
	t.Parallel()
	testRewinds(t, 1, Fault{Target: shopDB}, Fault{Target: ledgerDB, For: 3 * time.Second, Hard: true})
}

func testRewinds(t *testing.T, cluster int, faults ...Fault) {
	dir, err := os.MkdirTemp("", "jetmesh-rewind-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("logs and databases are in %s", dir)
		} else if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	if err := os.Chmod(dir, 0o711); err != nil { // Postgres may run as another user
		t.Fatal(err)
	}
	jetmesh := filepath.Join(dir, "jetmesh")
	if _, err := goCommand(t.Context(), "", "build", "-ldflags=-w", "-o", jetmesh, version.Module+"/cmd/jetmesh"); err != nil {
		t.Fatal(err)
	}
	nats := &servers{natsConfig: filepath.Join(dir, "nats.conf")}
	nats.topology.Replicas = cluster
	t.Cleanup(nats.stop)
	if err := nats.startNATS(t.Context(), dir); err != nil {
		t.Fatal(err)
	}
	for _, f := range faults {
		t.Run(f.Target, func(t *testing.T) {
			t.Parallel()
			s := &shop{dir: filepath.Join(dir, f.Target), jetmesh: jetmesh, natsURL: nats.natsURL(), prefix: "rewind" + f.Target, replicas: cluster}
			e, err := s.rewind(t.Context(), f)
			if err != nil {
				t.Fatal(err)
			}
			counts, findings := e.judge()
			t.Log(counts)
			for _, finding := range findings {
				t.Error(finding)
			}
			if f.Target == shopDB && counts.Clashes == 0 {
				t.Error("got no clash, want some")
			}
			if counts.InOrder == 0 {
				t.Error("the order of no effect was checked, want a proven loss")
			}
		})
	}
}
