package faketime

import (
	"context"
	_ "embed"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/pgtest"
)

//go:embed clock.sql
var clockSQL string

// oldestPostgres is the first version with unlogged sequences, which the clock needs.
const oldestPostgres = 15

func install(ctx context.Context, url string) error {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, clockSQL)
	return err
}

// Pool is like [pgtest.Pool]: each call creates a database, from the template that was passed to [Run].
//
// Connections that are opened from the pool's Config are on fake time too. Those opened from its URL are not.
func Pool(tb testing.TB) *pgxpool.Pool {
	tb.Helper()
	return SkewedPool(tb, 0)
}

// SkewedPool is [Pool] for a database whose clock is ahead of the bubble's by skew.
func SkewedPool(tb testing.TB, skew time.Duration) *pgxpool.Pool {
	tb.Helper()
	mustBeActive(tb)
	template := os.Getenv(templateVariable)
	if template == "" {
		tb.Fatal("faketime: the test has no database; pass a template to Run")
	}
	cfg, err := pgxpool.ParseConfig(pgtest.Copy(cleanedLast{tb}, template))
	if err != nil {
		tb.Fatalf("faketime: %v", err)
	}
	cfg.ConnConfig.TLSConfig, cfg.ConnConfig.Fallbacks = nil, nil // a conn reads the protocol

	db := &database{tb: tb, cfg: cfg.ConnConfig.Copy(), conns: map[*conn]bool{}, ended: make(chan struct{})}
	db.skew.Store(int64(skew))
	maps.Copy(db.cfg.RuntimeParams, map[string]string{ // whatever defaults the test gives the database
		"application_name": "faketime", "default_transaction_read_only": "off", "default_transaction_isolation": "read committed",
		"statement_timeout": "0", "lock_timeout": "0", "idle_session_timeout": "0",
	})
	tb.Cleanup(db.close)
	databases.Lock()
	databases.list = append(databases.list, db)
	databases.Unlock()
	db.query(`select 'faketime.prepare'::regproc::oid`, nil, &db.prepare)
	db.setClock()
	cfg.ConnConfig.DialFunc = db.dial
	return pgtest.Open(tb, cfg)
}

// SetSkew makes the clock of a pool's database jump, so that it is ahead of the bubble's by skew.
func SetSkew(pool *pgxpool.Pool, skew time.Duration) {
	databases.Lock()
	list := slices.Clone(databases.list)
	databases.Unlock()
	for _, db := range list {
		if db.cfg.Database == pool.Config().ConnConfig.Database {
			db.skew.Store(int64(skew))
			db.setClock()
		}
	}
}

// cleanedLast puts off its cleanups until the test has closed the connections to all databases. Dropping a database
// waits for every backend of the server that still waits for a password, and meanwhile the clock would stand still.
type cleanedLast struct{ testing.TB }

var lastCleanups struct {
	sync.Mutex
	list []func()
}

func (cleanedLast) Cleanup(f func()) {
	lastCleanups.Lock()
	defer lastCleanups.Unlock()
	lastCleanups.list = append(lastCleanups.list, f)
}

func dropDatabases() {
	lastCleanups.Lock()
	defer lastCleanups.Unlock()
	for _, f := range slices.Backward(lastCleanups.list) {
		f()
	}
}

// A database keeps its clock at the bubble's time, and knows the connections to it.
type database struct {
	tb      testing.TB
	skew    atomic.Int64 // a time.Duration
	cfg     *pgx.ConnConfig
	prepare uint32 // the OID of faketime.prepare
	ended   chan struct{}
	pumps   sync.WaitGroup

	connsMu sync.Mutex
	conns   map[*conn]bool // nil once the test has ended

	clockMu sync.Mutex
	clock   int64

	controlMu sync.Mutex
	control   *pgx.Conn // an ordinary connection, so the clock stands still during its queries
}

func (db *database) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	socket, err := net.Dial(network, address) // without ctx, whose deadline would count in real time
	if err != nil {
		return nil, err
	}
	c := newConn(db, socket)
	db.connsMu.Lock()
	defer db.connsMu.Unlock()
	if db.conns == nil {
		_ = socket.Close()
		return nil, net.ErrClosed
	}
	db.conns[c] = true
	db.pumps.Go(func() {
		c.pump()
		db.connsMu.Lock()
		defer db.connsMu.Unlock()
		delete(db.conns, c)
	})
	return c, nil
}

// changed tells the other connections that Postgres has done something for from. That may have released a lock, or
// sent a notification.
func (db *database) changed(from *conn, notified bool) {
	db.connsMu.Lock()
	defer db.connsMu.Unlock()
	for c := range db.conns {
		if c != from {
			c.lookAgain(notified)
		}
	}
}

func (db *database) setClock() {
	db.clockMu.Lock()
	defer db.clockMu.Unlock()
	if now := time.Now().Add(time.Duration(db.skew.Load())).UnixMicro(); now != db.clock {
		db.query(`select setval('faketime.clock', $1)`, []any{now}, &db.clock)
	}
}

const lockWaitSQL = `
with recursive blockers (pid) as (select unnest(pg_blocking_pids($1)) union select unnest(pg_blocking_pids(pid)) from blockers)
select coalesce(case when exists (select from blockers) then (
		select max(waitstart)::text from pg_locks where pid = $1 and not granted and exists (select from pg_stat_activity
			where pid = any(pg_blocking_pids($1)) and datname = current_database() and backend_type = 'client backend')
	) end, ''), exists (select from blockers where pid = $1)`

// lockWait identifies a backend's current wait for a lock. It returns "" if there is none.
//
// A wait for autovacuum or for another database counts as work, since they are on real time. For example, all commits
// on a server that notify share one lock.
func (db *database) lockWait(pid uint32) (wait string, deadlocked bool) {
	db.query(lockWaitSQL, []any{int32(pid)}, &wait, &deadlocked)
	return wait, deadlocked
}

func (db *database) cancel(pid uint32) {
	db.query(`select pg_cancel_backend($1)`, []any{int32(pid)}, new(bool))
}

// query reads one row. It connects again if it fails, because a test may end all sessions of its database.
func (db *database) query(sql string, args []any, into ...any) {
	db.controlMu.Lock()
	defer db.controlMu.Unlock()
	ctx := context.Background()
	var err error
	for range 3 {
		select {
		case <-db.ended:
			return
		default:
		}
		if db.control == nil || db.control.IsClosed() {
			if db.control, err = pgx.ConnectConfig(ctx, db.cfg); err != nil {
				continue
			}
		}
		if err = db.control.QueryRow(ctx, sql, args...).Scan(into...); err == nil {
			return
		}
	}
	db.tb.Errorf("faketime: %s: %v", sql, err)
}

func (db *database) close() {
	close(db.ended)
	db.connsMu.Lock()
	open := slices.Collect(maps.Keys(db.conns))
	db.conns = nil
	db.connsMu.Unlock()
	for _, c := range open {
		_ = c.socket.Close()
	}
	db.pumps.Wait()
	db.controlMu.Lock()
	defer db.controlMu.Unlock()
	if db.control != nil {
		_ = db.control.Close(context.Background())
	}
}
