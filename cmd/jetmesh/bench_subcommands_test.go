//go:build full

package main

import (
	"encoding/json"
	"errors"
	"maps"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/pgtest"
)

// A subcommand measures something else; here with small numbers.
type benchSubcommand struct {
	slow    bool // left to `make soak-tests`
	args    string
	figures []string       // above 0, whatever the machine
	free    []string       // that may be 0 or, a loss, below
	costs   []string       // phases that report CPU time
	want    map[string]any // beside the conditions
	long    string         // arguments with which it lasts
	begun   string         // what it says when much runs, and much is to come
}

var benchSubcommands = map[string]benchSubcommand{
	"steady": {
		slow:  true,
		args:  "--minutes 0.05 --interval 1s --rate 100 --rounds 1 --events 1000",
		costs: []string{"steady", "fresh"},
		figures: []string{"first_p50_ms", "last_p50_ms", "first_p99_ms", "last_p99_ms", "p99_ratio", "wal_bytes_per_event", "hot_share", "updates_per_event",
			"bytes_per_event", "table_bytes_per_event", "index_bytes_per_event", "index_bloat", "aged_of_fresh", "aged_per_s", "fresh_per_s", "max_rss_mb", "handler_concurrency", "connections"},
		free: []string{"late_ms", "decay", "first_per_s", "last_per_s", "first_backlog", "last_backlog", "dead_tuples", "autovacuums", "table_growth", "index_growth", "parts"},
		want: map[string]any{"rate": 100.0, "full_load_per_s": 0.0, "events": 400.0, "events_per_transaction": 1.0, "seconds": 3.0, "part_seconds": 1.0,
			"nats_sync_interval": "2m0s"},
		long: "--rate 50", begun: "part 0 of",
	},
	"purge": {
		slow:  true,
		args:  "--minutes 0.02 --interval 1s --events 1000",
		costs: []string{"rows", "inbox", "log"},
		free:  []string{"phases", "samples"},
		want:  map[string]any{"held": false, "retention_seconds": 60.0, "nats_sync_interval": "2m0s"},
		long:  "--rate 50 --interval 1s", begun: "after 1 s",
	},
	"commits": {
		slow:    true,
		args:    "--seconds 1 --rate 50",
		figures: []string{"lowest_ratio"},
		free:    []string{"each"},
		want:    map[string]any{"offered_per_s": 50.0, "connections": 16.0, "seconds": 1.0, "nats_sync_interval": "2m0s"},
		long:    "--seconds 2", begun: "Write:",
	},
	"snapshot": {
		slow: true,
		args: "--minutes 0.05 --interval 1s --rate 50",
		free: []string{"each"},
		want: map[string]any{"rate_per_s": 50.0, "interval_s": 1.0, "nats_sync_interval": "2m0s"},
		long: "--rate 50 --interval 1s", begun: "Interval:1",
	},
	"aged": {
		slow:    true,
		args:    "--settled 3000 --waiting 500 --events 1000 --rounds 2",
		figures: []string{"aged_of_fresh", "aged_per_s", "fresh_per_s", "max_rss_mb"},
		costs:   []string{"aged", "aged", "fresh", "fresh"},
		want:    map[string]any{"settled": 3000.0, "waiting": 500.0, "events": 1000.0, "rounds": 2.0, "nats_sync_interval": "2m0s"},
		long:    "", begun: "storing",
	},
	"writers": {
		slow:    true,
		args:    "--connections 3 --rounds 1 --seconds 1",
		figures: []string{"never_per_s", "mesh_per_s", "always_per_s", "alone_per_s"},
		free:    []string{"loss_percent", "always_loss_percent", "relay_loss_percent", "asleep_percent", "each"},
		want:    map[string]any{"loss_spread_percent": 0.0, "rounds": 1.0, "seconds": 1.0, "connections": 3.0, "nats_sync_interval": "2m0s"},
		long:    "--connections 3 --seconds 1 --rounds 100", begun: "never: ",
	},
	"always": {
		slow:    true,
		args:    "--events 2500",
		figures: []string{"always_ratio", "bare_always_ratio", "relay_of_bare", "raw_batch_per_s", "raw_publish_per_s", "relay_per_s", "bare_relay_per_s", "max_rss_mb"},
		want:    map[string]any{"events": 2500.0, "batch": 1000.0, "batches_in_flight": 4.0, "nats_sync_interval": "always"},
		long:    "", begun: "phase raw",
	},
	"bare": {
		slow:  true,
		args:  "--events 2500",
		costs: []string{"relay", "bare_relay", "bare_end_to_end", "end_to_end"},
		figures: []string{"bare_end_to_end_ratio", "bare_relay_ratio", "end_to_end_ratio", "relay_ratio", "end_to_end_of_bare", "relay_of_bare",
			"raw_publish_per_s", "bare_relay_per_s", "relay_per_s", "bare_end_to_end_per_s", "end_to_end_per_s"},
		want: map[string]any{"events": 2500.0, "handler_concurrency": 512.0, "nats_sync_interval": "2m0s"},
		long: "", begun: "phase raw",
	},
	"admin": {
		slow: true,
		args: "--events 300 --failures 100 --commands 50 --requests 5 --backlog 1000 --rounds 1",
		figures: []string{"start_s", "list_p99_ms", "detail_p99_ms", "summary_p99_ms", "groups_p99_ms", "trace_p99_ms", "command_list_p99_ms", "command_detail_p99_ms",
			"command_summary_p99_ms", "replay_per_s", "replay_working_per_s", "replay_handled_per_s", "admin_rss_mb", "end_to_end_per_s", "end_to_end_admin_per_s"},
		free: []string{"cost_percent", "each", "each_round"},
		want: map[string]any{"cost_spread_percent": 0.0, "events": 300.0, "failures": 100.0, "commands": 50.0, "requests": 5.0, "backlog": 1000.0, "rounds": 1.0,
			"handler_concurrency": 512.0, "nats_sync_interval": "2m0s"},
		long: "--events 300 --failures 100 --commands 50 --requests 100000", begun: "start_s",
	},
	"saga": {
		slow:    true,
		args:    "--connections 2 --rounds 1 --seconds 1",
		figures: []string{"durable_ratio", "memory_ratio", "durable_per_s", "bare_commits_per_s", "memory_per_s", "bare_business_per_s"},
		free:    []string{"each"},
		want: map[string]any{"durable_commits": 3.0, "memory_commits": 1.0, "durable_round_trips": 6.0, "memory_round_trips": 3.0, "bare_business_round_trips": 4.0,
			"rounds": 1.0, "seconds": 1.0, "connections": 2.0, "nats_sync_interval": "2m0s"},
		long: "--connections 3 --seconds 1 --rounds 100", begun: "phase sagas_1",
	},
	"flows": {
		slow:    true,
		args:    "--flows 50 --waiting 100 --seconds 1",
		costs:   []string{"flows", "waiting"},
		figures: []string{"flows_per_s", "once_per_s", "flows_ratio", "beside_waiting_per_s"},
		free:    []string{"idle"},
		want:    map[string]any{"flows": 50.0, "seconds": 1.0, "nats_sync_interval": "2m0s"},
		long:    "--flows 10 --waiting 100 --seconds 600", begun: "phase waiting",
	},
	"webhook": {
		args:    "--events 1000 --connections 4 --rounds 1",
		figures: []string{"webhook_ratio", "kept_percent", "webhook_per_s", "bare_client_per_s", "nine_per_s", "others_per_s"},
		free:    []string{"each"},
		want:    map[string]any{"events": 1000.0, "rounds": 1.0, "connections": 4.0, "nats_sync_interval": "2m0s"},
		long:    "--events 1000 --rounds 100", begun: "phase webhooks_2",
	},
	"size": {
		slow:    true,
		args:    "--subscriptions 5 --ordered 1 --processes 3 --databases 2 --seconds 1",
		figures: []string{"start_s", "restart_s", "nats_sent_kb_per_s", "nats_messages_per_s", "nats_rss_mb"},
		free:    []string{"nats_cpu_percent", "postgres_cpu_percent", "relay_cpu_percent", "process_cpu_percent"},
		want:    map[string]any{"subscriptions": 5.0, "ordered": 1.0, "processes": 3.0, "databases": 2.0, "seconds": 1.0, "nats_sync_interval": "2m0s"},
		long:    "--subscriptions 5 --processes 3 --databases 2 --seconds 600", begun: "CPU time of the start",
	},
	"topics": {
		slow:  true,
		args:  "--deliveries 200 --rate 20 --seconds 1 --quiet-subscribers 10 --old-events 200",
		costs: []string{"deliveries_1", "end_to_end", "deliveries_5", "deliveries_20"},
		figures: []string{"end_to_end_per_s", "deliveries_1_per_s", "deliveries_5_per_s", "deliveries_20_per_s",
			"deliveries_1_ratio", "deliveries_5_ratio", "deliveries_20_ratio", "write_p50_ms", "publish_p50_ms", "latency_ratio",
			"write_per_s", "publish_0_per_s", "publish_20_per_s", "writer_cost_ratio", "history_rss_mb", "history_per_s"},
		free: []string{"quiet"},
		want: map[string]any{"history_events": 200.0, "nats_sync_interval": "2m0s"},
		long: "--phases quiet --rate 20 --seconds 600 --quiet-subscribers 10", begun: "is committed",
	},
	"memory": {
		slow:    true,
		args:    "--events 1000",
		figures: []string{"rss_ratio", "small_rss_mb", "large_rss_mb"},
		free:    []string{"small_relay_per_s", "large_relay_per_s"},
		want:    map[string]any{"small_events": 100.0, "large_events": 1000.0, "nats_sync_interval": "2m0s"},
		long:    "--events 100000", begun: "phase large_backlog",
	},
}

func TestBenchSubcommandsReportEveryFigure(t *testing.T) {
	t.Parallel()
	reportEveryFigure(t, false)
}

func reportEveryFigure(t *testing.T, slow bool) {
	for name, sub := range benchSubcommands {
		if sub.slow != slow {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := runBench(t, append([]string{name}, strings.Fields(sub.args)...)...)
			checkCosts(t, got, sub.costs...)
			for _, key := range append(slices.Clone(sub.figures), "cpus", "payload") {
				if v, ok := got[key].(float64); !ok || v <= 0 {
					t.Errorf("%s is %v, want a positive number", key, got[key])
				}
				delete(got, key)
			}
			for _, key := range append(slices.Clone(sub.free), "go_version", "postgres_version", "nats_version", "shared_buffers") {
				if got[key] == nil {
					t.Errorf("no %s", key)
				}
				delete(got, key)
			}
			want := map[string]any{"fsync": "on", "synchronous_commit": "on", "full_page_writes": "on", "gogc": 400.0}
			maps.Copy(want, sub.want)
			if !maps.Equal(got, want) {
				t.Errorf("beside the figures: %v, want %v", got, want)
			}
		})
	}
}

// runBench runs a bench to its end, again where the machine did not keep up with the rate.
func runBench(t *testing.T, args ...string) (result map[string]any) {
	t.Helper()
	c := newBenchChild(t, append(args, "-o", "json")...)
	err := c.cmd.Run()
	for tries := 1; err != nil && tries < 5 && strings.Contains(c.stderr.String(), "that were asked for"); tries++ {
		c = newBenchChild(t, append(args, "-o", "json")...)
		err = c.cmd.Run()
	}
	if err != nil {
		t.Fatalf("bench failed: %v: %s", err, c.stderr.String())
	}
	if err := json.Unmarshal([]byte(c.stdout.String()), &result); err != nil {
		t.Fatalf("want JSON on stdout, got %v: %s", err, c.stdout.String())
	}
	c.checkClean(t)
	return result
}

func TestBenchSubcommandsRefuseAPostgresThatForgets(t *testing.T) {
	t.Parallel()
	server := pgtest.Server(t, true)
	conn, err := pgx.Connect(t.Context(), server.URL("postgres"))
	if err != nil {
		t.Fatal(err)
	}
	for _, sql := range []string{"alter system set fsync = off", "select pg_reload_conf()"} {
		if _, err := conn.Exec(t.Context(), sql); err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
	}
	meshtest.Await(t, "fsync to be off", func() bool {
		var value string
		if err := conn.QueryRow(t.Context(), "show fsync").Scan(&value); err != nil {
			t.Fatal(err)
		}
		return value == "off"
	})
	if err := conn.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	for name := range benchSubcommands {
		c := newBenchChild(t, name, "--database-url", server.URL("postgres"))
		err := c.cmd.Run()
		if exit := (*exec.ExitError)(nil); !errors.As(err, &exit) || exit.ExitCode() != exitFailure || !strings.Contains(c.stderr.String(), "fsync off") || c.stdout.String() != "" {
			t.Errorf("%s ended with %v and said %q, %q", name, err, c.stderr.String(), c.stdout.String())
		}
		c.checkClean(t)
	}
}

func TestInterruptedBenchSubcommandsLeaveNothingBehind(t *testing.T) {
	t.Parallel()
	leaveNothingBehind(t, false)
}

func leaveNothingBehind(t *testing.T, slow bool) {
	if runtime.GOOS == "windows" {
		t.Skip("no interrupts between processes")
	}
	for name, sub := range benchSubcommands {
		if sub.slow != slow {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newBenchChild(t, append([]string{name}, strings.Fields(sub.long)...)...)
			c.interrupt(t, sub.begun)
		})
	}
}

// interrupt starts it, interrupts it when it has said something, and checks how it ends.
func (c *benchChild) interrupt(t *testing.T, said string) {
	t.Helper()
	if err := c.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- c.cmd.Wait() }()
	meshtest.Await(t, "it to say "+said, func() bool {
		select {
		case err := <-ended:
			t.Fatalf("bench ended too early: %v: %s", err, c.stderr.String())
		default:
		}
		return strings.Contains(c.stderr.String(), said)
	})
	if err := c.cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	err := <-ended
	if exit := (*exec.ExitError)(nil); !errors.As(err, &exit) || exit.ExitCode() != exitFailure {
		t.Errorf("ended with %v", err)
	}
	if text := c.stderr.String(); !strings.Contains(text, "jetmesh: bench: interrupt") || c.stdout.String() != "" {
		t.Errorf("said %q and %q", text, c.stdout.String())
	}
	c.checkClean(t)
}
