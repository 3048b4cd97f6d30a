package natstest

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/lab/testkit/tier"
)

const startTimeout = 2 * time.Minute

const defaultConfig = "jetstream { max_memory_store: 64MB, max_file_store: 4GB }"

// Start runs a server in this process, with an empty store and no users, on a free port
// of 127.0.0.1, and connects to it. Both end when the test ends.
func Start(tb testing.TB) (*natsd.Server, *nats.Conn) {
	tb.Helper()
	s := Run(tb, natsd.Config{})
	nc, err := s.Conn()
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(nc.Close)
	return s, nc
}

// Run is like Start with the caller's configuration, and opens no connection. Zero fields mean no users, a temporary
// store folder and a free port. In a synctest bubble, set DontListen: a listener's goroutine would keep the bubble's
// clock from advancing.
func Run(tb testing.TB, cfg natsd.Config) *natsd.Server {
	tb.Helper()
	s, err := natsd.Start(WithDefaults(tb, cfg))
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := s.Stop(); err != nil {
			tb.Error(err)
		}
	})
	return s
}

// WithDefaults fills the zero fields of a configuration as [Run] does.
func WithDefaults(tb testing.TB, cfg natsd.Config) natsd.Config {
	tb.Helper()
	tier.UseServer(tb)
	if cfg.ConfigText == nil {
		cfg.ConfigText = []byte(defaultConfig)
	}
	if cfg.StoreDir == "" {
		cfg.StoreDir = tb.TempDir()
	}
	if cfg.Port == 0 {
		cfg.Port = -1
	}
	return cfg
}

// Child re-executes the test binary as a server with an empty store and no users, on a port that stays the same across
// Restart. The server is killed when the test ends. args are passed to natsd.RunChild. TestMain must call
// natsd.MaybeChildMain first.
func Child(tb testing.TB, args ...string) *natsd.Child {
	tb.Helper()
	tier.RequireFull(tb, "a NATS process to kill")
	for tries := 0; ; tries++ {
		c, err := startChild(append([]string{"-store", tb.TempDir(), "-port", strconv.Itoa(freeport.Take())}, args...)...)
		if err == nil {
			tb.Cleanup(c.Kill)
			return c
		}
		if tries == 3 || !strings.Contains(err.Error(), "address already in use") {
			tb.Fatalf("%v (does TestMain begin with natsd.MaybeChildMain()?)", err)
		}
	}
}

func startChild(args ...string) (*natsd.Child, error) {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	return natsd.StartSelf(ctx, args...)
}
