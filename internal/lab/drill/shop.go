//go:build unix

package drill

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/devserver/freeport"
	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

// The targets of a Rewind. Each is a database with a server of its own.
const (
	shopDB   = "shop"
	ledgerDB = "ledger"
)

// The shop's subscribers. All are transactional, and write to ledgerDB.
const (
	orderedBooks   = "books-ordered"
	unorderedBooks = "books-unordered"
)

var shopSubscribers = []string{orderedBooks, unorderedBooks}

const (
	orderInterval    = 100 * time.Millisecond
	regularCustomers = 3
)

// Neither table has a constraint that would hide a repeated effect.
const (
	shopTable   = `create table shop_order (id bigint generated always as identity, serial int not null)`
	ledgerTable = `create table shop_effect (seq bigint generated always as identity, subscriber text not null, serial int not null)`
)

var (
	// A killed server of the shop never comes back, so it need not sync.
	smallServer  = map[string]string{"fsync": "off", "shared_buffers": "16MB"}
	shopTopology = mesh.Topology{MaxBytes: 32 << 20, MaxDeadBytes: 16 << 20, MaxLedger: 32 << 20}
	orderPlaced  = mesh.Topic[shopOrder]{Type: "shop.order.placed", AggregateType: "customer"}
)

// A shopOrder is the payload of an order's event, and its entry in the journal.
type shopOrder struct {
	ID     int64 `json:"id"`     // from the shop's sequence, which a rewind sets back
	Serial int   `json:"serial"` // counts the drill's orders from 1, and never goes back
}

// customer returns the order's aggregate. An inbox tells two aggregates apart, so only a regular customer's reused id can
// clash. A guest's must simply take effect.
func (o shopOrder) customer() string {
	if n := o.ID % (regularCustomers + 1); n < regularCustomers {
		return fmt.Sprint("regular-", n)
	}
	return fmt.Sprint("guest-", o.Serial)
}

// A shop is a small mesh that lives for one Rewind. It shares the drill's NATS under a prefix of its own, because the main
// oracle assumes that no committed event vanishes. No service is stopped, so its writer and handlers run in this process.
type shop struct {
	dir, jetmesh    string
	natsURL, prefix string
	replicas        int

	databases    map[string]*shopDatabase
	mesh         *mesh.Mesh // the conductor's
	relay        *process   // also the admin server
	adminAddress string
	stopWriter   func()
	cleanups     []func()

	mu      sync.Mutex
	journal []shopOrder // each order whose commit was sent, at the index Serial-1
	failure error       // of a service that ended by itself
}

type shopDatabase struct {
	dir    string
	server *postgres.Server
	pool   *pgxpool.Pool // the conductor's
}

func (db *shopDatabase) url() string { return db.server.URL("postgres") }

// open starts the servers and services. Call close also after an error.
func (s *shop) open(ctx context.Context) (err error) {
	if err := os.Mkdir(s.dir, 0o711); err != nil {
		return err
	}
	s.databases = map[string]*shopDatabase{}
	if err := errors.Join(s.startDatabase(ctx, shopDB, shopTable), s.startDatabase(ctx, ledgerDB, ledgerTable)); err != nil {
		return err
	}
	if s.mesh, err = s.connect(mesh.Config{Logger: zerolog.Nop()}); err != nil {
		return err
	}
	s.onClose(func() { s.removeStreams(context.WithoutCancel(ctx)) })
	topology := shopTopology
	topology.Replicas = s.replicas
	if err := engine.Of(s.mesh).Topology.ApplyTopology(ctx, topology); err != nil {
		return err
	}
	s.adminAddress = fmt.Sprintf("127.0.0.1:%d", freeport.Take())
	s.relay = newProcess(s.dir, "relay", s.jetmesh, []string{
		"serve", "--roles", "relay,admin", "--admin-listen", s.adminAddress, "--claim-timeout", claimTimeout.String(),
		"--max-bytes", fmt.Sprint(topology.MaxBytes), "--replicas", fmt.Sprint(s.replicas),
	}, s.terminal(shopDB).env)
	s.onClose(func() { _ = s.relay.stop(syscall.SIGKILL) })
	return errors.Join(s.relay.start(), s.startService(ctx), s.startWriter(ctx))
}

func (s *shop) onClose(cleanup func()) { s.cleanups = append(s.cleanups, cleanup) }

func (s *shop) close() {
	for _, cleanup := range slices.Backward(s.cleanups) {
		cleanup()
	}
}

func (s *shop) terminal(database string) terminal {
	env := append(serverVariables(s.databases[database].url(), s.natsURL), "JETMESH_PREFIX="+s.prefix)
	return terminal{s.jetmesh, env, filepath.Join(s.dir, database+"-commands.log")}
}

func (s *shop) startDatabase(ctx context.Context, name, table string) (err error) {
	db := &shopDatabase{dir: filepath.Join(s.dir, name)}
	if err := postgres.Prepare(ctx, db.dir); err != nil {
		return err
	}
	if db.server, err = postgres.Start(ctx, postgres.Config{Dir: db.dir, Durable: true, Settings: smallServer}); err != nil {
		return err
	}
	s.onClose(func() { _ = db.server.Stop() })
	s.databases[name] = db
	if db.pool, err = s.newPool(ctx, name); err != nil {
		return err
	}
	if err := createOutbox(ctx, db.pool); err != nil {
		return err
	}
	_, err = db.pool.Exec(ctx, table)
	return err
}

func (s *shop) newPool(ctx context.Context, database string) (*pgxpool.Pool, error) {
	pool, err := pgxpool.New(ctx, s.databases[database].url())
	if err == nil {
		s.onClose(pool.Close)
	}
	return pool, err
}

func (s *shop) connect(cfg mesh.Config) (*mesh.Mesh, error) {
	nc, err := mesh.Connect(s.natsURL, nats.Name(s.prefix))
	if err != nil {
		return nil, err
	}
	s.onClose(nc.Close)
	cfg.Prefix = s.prefix
	return mesh.New(nc, cfg)
}

// removeStreams frees the storage that the shop has reserved. A stream that remains harms no rule.
func (s *shop) removeStreams(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	js := s.mesh.JetStream()
	var own []string
	for name := range js.StreamNames(ctx).Name() {
		if strings.Contains(strings.ToLower(name), s.prefix) {
			own = append(own, name)
		}
	}
	for _, name := range own {
		_ = js.DeleteStream(ctx, name)
	}
}

// background calls run until stop is called, or the shop is closed.
func (s *shop) background(ctx context.Context, run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	stop = func() { cancel(); running.Wait() }
	s.onClose(stop)
	return stop
}

// startService runs the subscribers with a pool and a connection of their own, as a process would.
func (s *shop) startService(ctx context.Context) error {
	const name = "books"
	log, err := os.Create(filepath.Join(s.dir, name+".log"))
	if err != nil {
		return err
	}
	s.onClose(func() { _ = log.Close() })
	pool, err := s.newPool(ctx, ledgerDB)
	if err != nil {
		return err
	}
	m, err := s.connect(mesh.Config{Instance: name, Service: name, DrainTimeout: time.Second, Logger: zerolog.New(log).With().Timestamp().Logger()})
	if err != nil {
		return err
	}
	for _, subscriber := range shopSubscribers {
		sub := outbox.Handle(outbox.New(pool), orderPlaced.Subscriber(subscriber, mesh.FromOldest), book)
		sub.Unordered = subscriber != orderedBooks
		sub.AckWait = 5 * time.Second
		sub.Backoff = mesh.Backoff{Base: 200 * time.Millisecond, Cap: 2 * time.Second}
		m.Handle(sub)
	}
	s.background(ctx, func(ctx context.Context) {
		if err := engine.Of(m).Run(ctx); ctx.Err() == nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.failure = errors.Join(s.failure, errors.New("the shop's service ended by itself"), err)
		}
	})
	return nil
}

func book(ctx context.Context, tx pgx.Tx, d mesh.Delivery[shopOrder]) error {
	_, err := tx.Exec(ctx, `insert into shop_effect (subscriber, serial) values ($1, $2)`, d.Consumer, d.Data.Serial)
	return err
}

// startWriter places one order after another, so their serials are in commit order.
func (s *shop) startWriter(ctx context.Context) error {
	pool, err := s.newPool(ctx, shopDB)
	if err != nil {
		return err
	}
	s.stopWriter = s.background(ctx, func(running context.Context) {
		for range retry.Every(running, orderInterval) {
			// The shop's table tells in the end which orders were kept. A stop must not leave a commit under way.
			_ = pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return s.placeOrder(ctx, tx) })
		}
	})
	return nil
}

func (s *shop) placeOrder(ctx context.Context, tx pgx.Tx) error {
	o := shopOrder{Serial: s.lastOrder().Serial + 1}
	if err := tx.QueryRow(ctx, `insert into shop_order (serial) values ($1) returning id`, o.Serial).Scan(&o.ID); err != nil {
		return err
	}
	e := orderPlaced.New(o.customer(), o)
	e.IdempotencyKey = fmt.Sprint("order-placed:", o.ID)
	if _, err := outbox.New(nil).Publish(ctx, tx, e); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.journal = append(s.journal, o)
	return nil
}

// lastOrder returns the zero value before the first order.
func (s *shop) lastOrder() shopOrder {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.journal) == 0 {
		return shopOrder{}
	}
	return s.journal[len(s.journal)-1]
}

// A shopEffect is a row of the ledger.
type shopEffect struct {
	Subscriber string
	Serial     int
}

// effects returns the ledger in the order in which it was written.
func (s *shop) effects(ctx context.Context) ([]shopEffect, error) {
	rows, _ := s.databases[ledgerDB].pool.Query(ctx, `select subscriber, serial from shop_effect order by seq`) // CollectRows returns the error
	return pgx.CollectRows(rows, pgx.RowToStructByPos[shopEffect])
}

// kept returns the serials of the orders that the shop has.
func (s *shop) kept(ctx context.Context) ([]int, error) {
	rows, _ := s.databases[shopDB].pool.Query(ctx, `select serial from shop_order order by serial`) // CollectRows returns the error
	return pgx.CollectRows(rows, pgx.RowTo[int])
}

// messages returns the effect that each message in NATS asks for, by its event id.
func (s *shop) messages(ctx context.Context) (map[string]shopEffect, error) {
	stream, err := s.mesh.JetStream().Stream(ctx, s.mesh.Names.EventsStream())
	if err != nil {
		return nil, err
	}
	all := map[string]shopEffect{}
	for seq := range stream.CachedInfo().State.LastSeq {
		msg, err := stream.GetMsg(ctx, seq+1)
		if err != nil {
			return nil, fmt.Errorf("read message %d: %w", seq+1, err)
		}
		for _, e := range wire.EventsOf(msg.Header, msg.Data) {
			if e.Type != orderPlaced.Type {
				continue // a relay's own message
			}
			var o shopOrder
			if err := json.Unmarshal(e.Payload, &o); err != nil {
				return nil, err
			}
			all[e.ID] = shopEffect{e.Consumer, o.Serial}
		}
	}
	return all, nil
}
