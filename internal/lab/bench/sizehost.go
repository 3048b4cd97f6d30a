package bench

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"runtime/debug"
	"strings"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/engine"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

const sizeReady = "jetmesh size-host: ready"

// A SizeHost runs many meshes or many relays in one OS process. Each has its own connections, to simulate a separate
// process.
type SizeHost struct {
	DatabaseURL, NATSURL string
	Output               io.Writer // receives a line when the host is ready
	Logger               zerolog.Logger

	schema, prefix           string
	processes, subscriptions int // totals over all hosts
	ordered                  int // the first this many subscriptions are ordered
	host, hosts              int // this host runs the processes whose index modulo hosts equals host
	databases                string
}

// Flags returns the flags of `jetmesh size-host`, and the value of its --cpu-profile flag.
func (h *SizeHost) Flags() (flags *flag.FlagSet, profile *string) {
	flags = flag.NewFlagSet("size-host", flag.ContinueOnError)
	flags.SetOutput(io.Discard) // Parse returns the error
	flags.StringVar(&h.schema, "schema", "", "of the outboxes")
	flags.StringVar(&h.prefix, "prefix", "", "of the mesh")
	flags.IntVar(&h.processes, "processes", 0, "")
	flags.IntVar(&h.subscriptions, "subscriptions", 0, "")
	flags.IntVar(&h.ordered, "ordered", 0, "")
	flags.IntVar(&h.host, "host", 0, "")
	flags.IntVar(&h.hosts, "hosts", 1, "")
	flags.StringVar(&h.databases, "databases", "", "whose outboxes are relayed")
	return flags, flags.String("cpu-profile", "", "file to write a profile to")
}

// Run runs the host's meshes and relays until ctx ends or one of them fails.
func (h *SizeHost) Run(ctx context.Context) error {
	defer debug.SetGCPercent(debug.SetGCPercent(gcPercent))
	all, ctx := errgroup.WithContext(ctx)
	for i := h.host; i < h.processes; i += h.hosts {
		all.Go(func() error {
			return h.connected(ctx, mesh.RoleHandler, func(m *mesh.Mesh) error { return h.handle(ctx, m, i) })
		})
	}
	if h.databases != "" {
		for name := range strings.SplitSeq(h.databases, ",") {
			all.Go(func() error {
				return h.connected(ctx, mesh.RoleRelay, func(m *mesh.Mesh) error { return h.relay(ctx, m, name) })
			})
		}
	}
	fmt.Fprintln(h.Output, sizeReady)
	return all.Wait()
}

func (h *SizeHost) connected(ctx context.Context, role mesh.Role, run func(*mesh.Mesh) error) error {
	return engine.KeepConnected(ctx, func() (*nats.Conn, error) { return mesh.Connect(h.NATSURL) }, func(_ context.Context, nc *nats.Conn) error {
		m, err := mesh.New(nc, mesh.Config{Prefix: h.prefix, Role: role, Logger: h.Logger})
		if err != nil {
			return err
		}
		return run(m)
	})
}

// sizeConsumer returns the consumer name of subscription i.
func sizeConsumer(i int) string { return fmt.Sprintf("%s-%d", consumer, i) }

func (h *SizeHost) handle(ctx context.Context, m *mesh.Mesh, process int) error {
	for i := process; i < h.subscriptions; i += h.processes {
		s := mesh.Handle(mesh.RawRoute(sizeConsumer(i), mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
		s.Unordered = i >= h.ordered
		m.Handle(s)
	}
	return engine.Of(m).Run(ctx)
}

func (h *SizeHost) relay(ctx context.Context, m *mesh.Mesh, database string) error {
	url, err := withDatabase(h.DatabaseURL, database)
	if err != nil {
		return err
	}
	pool, err := pgxpool.New(ctx, url)
	if err != nil {
		return errUnreadableURL
	}
	defer pool.Close()
	relay, err := outbox.NewRelay(pool, m, outbox.RelayConfig{Schema: outbox.Schema(h.schema), Logger: h.Logger})
	if err != nil {
		return err
	}
	return relay.Run(ctx)
}

// traffic holds a NATS server's counters since its start: bytes sent and messages received.
type traffic struct {
	Sent     int64 `json:"out_bytes"`
	Received int64 `json:"in_msgs"`
}

func natsTraffic(ctx context.Context, port int) (t traffic, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/varz", port), nil)
	if err != nil {
		return t, err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return t, fmt.Errorf("ask the NATS server for its traffic: %w", err)
	}
	defer res.Body.Close()
	if err := json.NewDecoder(res.Body).Decode(&t); err != nil {
		return t, fmt.Errorf("ask the NATS server for its traffic: %w", err)
	}
	return t, nil
}
