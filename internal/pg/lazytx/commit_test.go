//go:build full

package lazytx

import (
	"context"
	"errors"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/Shopify/toxiproxy/v2"
	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"jetmesh/internal/lab/testkit/leaktest"
	"jetmesh/internal/lab/testkit/pgtest"
)

func TestMain(m *testing.M) { os.Exit(leaktest.Watch(func() int { return pgtest.Run(m) })) }

// Postgres falls silent before COMMIT.
func TestCommitTimesOut(t *testing.T) {
	defer func(was time.Duration) { endTimeout = was }(endTimeout)
	endTimeout = 300 * time.Millisecond
	cfg, err := pgx.ParseConfig(pgtest.URL(t, nil))
	if err != nil {
		t.Fatal(err)
	}
	proxy := toxiproxy.NewProxy(toxiproxy.NewServer(toxiproxy.NewMetricsContainer(nil), zerolog.Nop()), "postgres", "127.0.0.1:0", net.JoinHostPort(cfg.Host, strconv.Itoa(int(cfg.Port))))
	if err := proxy.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(proxy.Stop)
	host, port, _ := net.SplitHostPort(proxy.Listen)
	n, _ := strconv.Atoi(port)
	cfg.Host = host
	cfg.Port = uint16(n)
	conn, err := pgx.ConnectConfig(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	tx, err := conn.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	err = Func(context.Background(), tx, func() error {
		_, err := proxy.Toxics.AddToxicJson(strings.NewReader(`{"type": "timeout", "stream": "downstream", "attributes": {"timeout": 0}}`))
		return err
	})
	if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrCommitNotSent) {
		t.Errorf("got %v, want context.DeadlineExceeded without ErrNotTried", err)
	}
}
