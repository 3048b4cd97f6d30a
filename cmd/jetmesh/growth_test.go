//go:build full

package main

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/mesh"
)

// TestNothingGrowsWithTime runs every role and an example service, idle and with a little traffic.
func TestNothingGrowsWithTime(t *testing.T) {
	t.Parallel()
	checkGrowth(t, 8*time.Second, 3)
}

// checkGrowth fails if something grows in each of several periods.
func checkGrowth(t *testing.T, within time.Duration, periods int) {
	for _, rate := range []string{"0", "20"} {
		t.Run("rate="+rate, func(t *testing.T) {
			t.Parallel()
			// With frequent collections, resident memory shows what is kept, not the garbage since the last one.
			d := clitest.StartDev(t, []string{"GOGC=20"}, "--data", clitest.PreparedDir(t), "--nats-port", strconv.Itoa(freeport.Take()), "--rate", rate, "--listen", "127.0.0.1:0", "--admin-listen", "127.0.0.1:0")
			printed := d.Stdout.String()
			metrics := regexp.MustCompile(`http://[^ ]+/metrics`).FindString(printed)
			handler := regexp.MustCompile(`nats://handler[^']+`).FindString(printed)
			if metrics == "" || handler == "" {
				t.Fatalf("no addresses in %s", printed)
			}
			nc, err := mesh.Connect(handler)
			if err != nil {
				t.Fatal(err)
			}
			defer nc.Close()
			m, err := mesh.New(nc, mesh.Config{})
			if err != nil {
				t.Fatal(err)
			}
			of := &clitest.Monitored{T: t, Base: strings.TrimSuffix(metrics, "/metrics")}
			of.Await("/readyz", 200, "ready")
			least(t, of, m, 3) // in which everything was done once
			before := least(t, of, m, 3)
			// On a busy machine, something may start late, or be at work during each look. A leak shows in every period.
			for period := 1; ; period++ {
				for began := time.Now(); time.Since(began) < within; {
					least(t, of, m, 1)
				}
				after := least(t, of, m, 3)
				t.Logf("before %v, after %v", before, after)
				grown := growth(before, after)
				if len(grown) == 0 {
					return
				}
				if period == periods {
					t.Fatal(strings.Join(grown, "; "))
				}
				before = after
			}
		})
	}
}

// growth describes what has grown by more than chance explains.
func growth(before, after map[string]float64) (grown []string) {
	for what, n := range after {
		room := 4.0 // a connection, a request that is just being made
		switch what {
		case "process_resident_memory_bytes":
			room = max(16<<20, before[what]/10)
		case "process_open_fds":
			room = 12 // pools open their connections on demand
		case "series":
			room = 20 // of a kind of failure that was not met before
		}
		if n > before[what]+room {
			grown = append(grown, fmt.Sprintf("%s grew from %.0f to %.0f", what, before[what], n))
		}
	}
	return grown
}

// least looks some times, a second apart, and returns the least number of each thing: what is there all the time.
func least(t *testing.T, of *clitest.Monitored, m *mesh.Mesh, times int) map[string]float64 {
	t.Helper()
	found := map[string]float64{}
	note := func(what string, n float64) {
		if old, seen := found[what]; !seen || n < old {
			found[what] = n
		}
	}
	for range times {
		time.Sleep(time.Second)
		_, body := of.Get("/metrics")
		series := 0
		for line := range strings.Lines(body) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), " ")
			if strings.HasPrefix(line, "#") {
				continue
			}
			series++
			switch name {
			case "go_goroutines", "process_open_fds", "process_resident_memory_bytes":
				n, err := strconv.ParseFloat(value, 64)
				if err != nil {
					t.Fatal(err)
				}
				note(name, n)
			}
		}
		note("series", float64(series))
		for _, stream := range []string{m.Names.EventsStream(), m.Names.DeadStream(), m.Names.OutcomesStream(), m.Names.CommandsStream(), m.Names.AuditStream(),
			"KV_" + m.Names.FailuresBucket(), "KV_" + m.Names.FloorsBucket(), "KV_" + m.Names.CommandsBucket(), "KV_" + m.Names.AdminBucket(),
			"KV_" + m.Names.RulesBucket(), "KV_" + m.Names.WebhooksBucket()} {
			s, err := m.JetStream().Stream(t.Context(), stream)
			if err != nil {
				t.Fatal(err)
			}
			note("consumers of "+stream, float64(s.CachedInfo().State.Consumers))
		}
	}
	if len(found) < 15 {
		t.Fatalf("too little was found: %v", found)
	}
	return found
}
