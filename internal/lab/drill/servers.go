//go:build unix

package drill

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/examples/platform/demo"
	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/devserver/natsd"
	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/engine"
	"jetmesh/internal/lab/drill/workload"
	"jetmesh/internal/lab/testkit/natscluster"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/internal/sharedpayload"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// topology has streams small enough to fill, and a duplicate window short enough for faults to outlast it.
var topology = mesh.Topology{MaxBytes: 192 << 20, MaxDeadBytes: 64 << 20, MaxLedger: 128 << 20, DedupeWindow: 20 * time.Second}

var postgresSettings = map[string]string{"max_connections": "200"}

// servers are the drill's Postgres and NATS. The conductor's own connections bypass the proxies.
type servers struct {
	natsFaults, postgresFaults sync.Mutex // one fault at a time

	nodes      []*natscluster.Node
	cluster    *natscluster.Cluster // nil if there is only one node
	natsConfig string               // path of the configuration file that all nodes read
	topology   mesh.Topology
	postgres   *postgres.Server
	pools      map[string]*pgxpool.Pool // one for each of checkedDBs
	nc         *nats.Conn
	mesh       *mesh.Mesh
}

func startServers(ctx context.Context, dir string, cluster int) (s *servers, err error) {
	s = &servers{topology: topology, natsConfig: filepath.Join(dir, "nats.conf"), pools: map[string]*pgxpool.Pool{}}
	s.topology.Replicas = cluster
	defer func() {
		if err != nil {
			s.stop()
		}
	}()
	if err = s.startNATS(ctx, dir); err != nil {
		return s, err
	}
	data := filepath.Join(dir, postgresServer)
	if err = postgres.Prepare(ctx, data); err != nil {
		return s, err
	}
	s.postgres, err = postgres.Start(ctx, postgres.Config{
		Dir: data, Durable: true, Settings: postgresSettings,
	})
	if err != nil {
		return s, err
	}
	if err = s.prepare(ctx); err != nil {
		return s, err
	}
	if s.nc, err = mesh.Connect(s.natsURL()); err != nil {
		return s, err
	}
	if s.mesh, err = mesh.New(s.nc, mesh.Config{Logger: zerolog.Nop()}); err != nil {
		return s, err
	}
	if err = engine.Of(s.mesh).Topology.ApplyTopology(ctx, s.topology); err != nil || s.cluster == nil {
		return s, err
	}
	return s, s.storeListedDocuments(ctx)
}

func (s *servers) startNATS(ctx context.Context, dir string) (err error) {
	if s.topology.Replicas > 1 {
		if s.cluster, err = natscluster.Start(ctx, dir); err != nil {
			return err
		}
		s.nodes = s.cluster.All
		return s.awaitCaughtUp(ctx)
	}
	if err := os.WriteFile(s.natsConfig, []byte("jetstream {}\n"), 0o600); err != nil {
		return err
	}
	node := &natscluster.Node{Name: natsServer, Store: filepath.Join(dir, natsServer)}
	node.Child, err = natsd.StartSelf(ctx, "-store", node.Store, "-config", s.natsConfig, "-port", strconv.Itoa(freeport.Take()))
	if err == nil {
		s.nodes = append(s.nodes, node)
	}
	return err
}

// node returns the NATS server that a fault targets.
func (s *servers) node(target string) *natscluster.Node {
	for _, node := range s.nodes {
		if node.Name == target {
			return node
		}
	}
	return nil // the fault targets the whole cluster
}

const catchUpTimeout = 3 * time.Minute

// awaitCaughtUp waits until every server of the cluster has caught up. An earlier second fault could cost the quorum.
func (s *servers) awaitCaughtUp(ctx context.Context) error {
	if s.cluster == nil {
		return nil
	}
	for began := time.Now(); ; retry.Sleep(ctx, 50*time.Millisecond) {
		ask, cancel := context.WithTimeout(ctx, 2*time.Second)
		behind := s.cluster.Behind(ask)
		cancel()
		switch {
		case behind == "" || ctx.Err() != nil:
			return ctx.Err()
		case time.Since(began) > catchUpTimeout:
			return fmt.Errorf("drill: the cluster is not current again within %s: %s", catchUpTimeout, behind)
		}
	}
}

// The databases. Each has an outbox.
const (
	eventsDB   = "postgres"              // also has the inbox and the effects of transactional handlers; the only one that is truncated
	secondDB   = workload.SecondDatabase // writes to the same consumers, and to workload.Late
	platformDB = "platform"
)

// checkedDBs are the databases whose events the oracle checks.
var checkedDBs = []string{eventsDB, secondDB}

// prepare creates the databases with their outbox and business tables.
func (s *servers) prepare(ctx context.Context) error {
	for _, name := range checkedDBs {
		pool, err := s.createDatabase(ctx, name)
		if err != nil {
			return err
		}
		s.pools[name] = pool
		if _, err = pool.Exec(ctx, workload.Schema+`; create table drill_removed as `+selectRows); err != nil {
			return err
		}
	}
	platform, err := s.createDatabase(ctx, platformDB)
	if err != nil {
		return err
	}
	defer platform.Close()
	return demo.Prepare(ctx, platform)
}

// createDatabase creates a database with an outbox, and returns a pool for it. It only migrates eventsDB, which exists
// from the start.
func (s *servers) createDatabase(ctx context.Context, name string) (*pgxpool.Pool, error) {
	if name != eventsDB {
		if _, err := s.pools[eventsDB].Exec(ctx, `create database `+name); err != nil {
			return nil, err
		}
	}
	pool, err := pgxpool.New(ctx, s.conductorURL(name))
	if err != nil {
		return nil, err
	}
	if err := createOutbox(ctx, pool); err != nil {
		pool.Close()
		return nil, err
	}
	return pool, nil
}

// createOutbox sets an outbox up as the guide does.
func createOutbox(ctx context.Context, pool *pgxpool.Pool) error {
	if err := pool.AcquireFunc(ctx, func(c *pgxpool.Conn) error { return outbox.Migrate(ctx, c.Conn()) }); err != nil {
		return err
	}
	return sharedpayload.Begin(ctx, readcommitted.DB{Pool: pool}, outbox.DefaultSchema)
}

func (s *servers) databaseURL() string { return s.conductorURL(eventsDB) }

func (s *servers) natsURL() string {
	var urls []string
	for _, node := range s.nodes {
		urls = append(urls, node.URL())
	}
	return strings.Join(urls, ",")
}

// urls returns the URL of Postgres, or the URLs of all NATS servers.
func (s *servers) urls(server string) (urls []*url.URL, err error) {
	at := []string{s.postgres.URL(eventsDB)}
	if server == natsServer {
		at = strings.Split(s.natsURL(), ",")
	}
	for _, text := range at {
		u, err := url.Parse(text)
		if err != nil {
			return nil, err
		}
		urls = append(urls, u)
	}
	return urls, nil
}

// restartEmpty stops a NATS server, removes its store, and restarts it after f.For.
func restartEmpty(ctx context.Context, node *natscluster.Node, f Fault) error {
	if f.Hard {
		node.Kill()
	} else if err := node.Stop(); err != nil {
		return err
	}
	if err := os.RemoveAll(node.Store); err != nil {
		return err
	}
	retry.Sleep(ctx, f.For)
	return node.Restart(context.WithoutCancel(ctx))
}

// wipe restarts the single NATS server with an empty store.
func (s *servers) wipe(ctx context.Context, f Fault) error {
	if err := restartEmpty(ctx, s.node(f.Target), f); err != nil {
		return err
	}
	if f.Hard {
		return nil // leave it to a relay to recreate the streams
	}
	// Recreate the streams as an operator would. A faster relay may already have created them with its own defaults.
	apply, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for !s.nc.IsConnected() {
		if apply.Err() != nil {
			return fmt.Errorf("drill: NATS is not back: %w", apply.Err())
		}
		retry.Sleep(apply, 20*time.Millisecond)
	}
	_ = engine.Of(s.mesh).Topology.ApplyTopology(apply, s.topology)
	return nil
}

// pendingOutcomes counts the outcome batches that no relay has applied yet. Even a settled event may still lack an
// attempt in its delivery log until then.
func (s *servers) pendingOutcomes(ctx context.Context) (int, error) {
	stream, err := s.mesh.JetStream().Stream(ctx, s.mesh.Names.OutcomesStream())
	if err != nil {
		return 0, err
	}
	return int(stream.CachedInfo().State.Msgs), nil
}

func (s *servers) stop() {
	if s.nc != nil {
		s.nc.Close()
	}
	for _, node := range s.nodes {
		node.Kill()
	}
	if s.cluster != nil {
		s.cluster.Close()
	}
	for _, pool := range s.pools {
		pool.Close()
	}
	if s.postgres != nil {
		_ = s.postgres.Stop()
	}
}
