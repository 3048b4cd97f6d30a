//go:build soak && unix

package main

import (
	"os"
	"testing"
	"time"

	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/meshtest"
)

func TestMain(m *testing.M) {
	natsd.MaybeChildMain()
	os.Exit(leaktest.Watch(m.Run))
}

// AckWait is longer than the test's patience, so an event that waits for it fails the test.
func TestSoakNoEventWaitsForAckWait(t *testing.T) {
	dir, err := os.MkdirTemp("", "failover") // unlike t.TempDir, it can be opened to the user of Postgres
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	if err := os.Chmod(dir, 0o711); err != nil {
		t.Fatal(err)
	}
	s, err := start(t.Context(), dir, config{rate: 200, ackWait: time.Hour, log: meshtest.Logger(t)})
	if err != nil {
		t.Fatal(err)
	}
	defer s.close()
	for _, name := range []string{"lame-duck", "sigterm", "kill"} {
		results, err := s.measure(t.Context(), faults[name])
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for _, r := range results {
			t.Logf("%s, %s: longest wait %s, %d repeated", name, r.consumer, r.wait(1), r.repeated)
			if r.overlaps > 0 {
				t.Errorf("%s: %d %s events started while they ran, want none", name, r.overlaps, r.consumer)
			}
		}
	}
}
