package pgoutage

import (
	"database/sql/driver"
	"errors"
	"io"
	"maps"
	"net"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"jetmesh/internal/obs/logging"
	"jetmesh/internal/pg/anydriver"
	"jetmesh/internal/pg/pooler"
	"jetmesh/internal/pg/readcommitted"
)

const (
	// aftermath is how long after an outage pools may still hand out connections that it broke.
	aftermath = 3 * time.Second
	// forgetAfter ends an outage without failures, since not every loop reports its success.
	forgetAfter = time.Minute
)

type outage struct {
	began   time.Time
	expires time.Time // a later failure begins another outage
	ended   bool
}

var (
	mu      sync.Mutex
	outages = map[any]*outage{} // by server
)

// Retry is [logging.Retry] for work that uses Postgres. If err shows an outage, the entry has debug level.
func Retry(log zerolog.Logger, pool any, err error) *zerolog.Event {
	if Note(log, pool, err) {
		return log.Debug().Err(err)
	}
	return logging.Retry(log, err)
}

// Note reports whether err shows an outage, and warns of a new one.
func Note(log zerolog.Logger, pool any, err error) bool {
	if !isAway(pool, err) {
		return false
	}
	if log.GetLevel() <= zerolog.WarnLevel && begins(serverOf(pool)) {
		log.Warn().Err(err).Msg("Postgres is away")
	}
	return true
}

func begins(server any) bool {
	mu.Lock()
	defer mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(outages, func(_ any, o *outage) bool { return now.After(o.expires) })
	o, known := outages[server]
	if !known {
		o = &outage{began: now}
		outages[server] = o
	}
	if !o.ended {
		o.expires = now.Add(forgetAfter)
	}
	return !known
}

// End logs the end of the server's outage, if it has one. Call it when failed work succeeds again.
func End(log zerolog.Logger, pool any) {
	mu.Lock()
	defer mu.Unlock()
	if o := outages[serverOf(pool)]; o != nil && !o.ended {
		o.ended = true
		o.expires = time.Now().Add(aftermath)
		log.Info().Dur("after", time.Since(o.began).Round(time.Millisecond)).Msg("Postgres is back")
	}
}

type address struct {
	host string
	port int
}

func serverOf(pool any) any {
	if db, ok := pool.(readcommitted.DB); ok {
		pool = db.Pool
	}
	if p, ok := pool.(*pgxpool.Pool); ok && p != nil {
		at := pooler.Target(p)
		return address{at.Host, int(at.Port)}
	}
	if pool != nil && !reflect.ValueOf(pool).Comparable() {
		return reflect.TypeOf(pool)
	}
	return pool
}

// isAway is narrower than [anydriver.IsUnreachable]. A refused login needs its own warning, and a timeout or a broken pipe
// may be that of NATS.
func isAway(pool any, err error) bool {
	if code := anydriver.SQLState(err); code != "" {
		return strings.HasPrefix(code, "08") || strings.HasPrefix(code, "57P") // a connection exception, a shutdown or a start
	}
	if anydriver.IsConnectError(err) {
		return true
	}
	if broken, ok := errors.AsType[*net.OpError](err); ok {
		server, known := serverOf(pool).(address)
		peer, isTCP := broken.Addr.(*net.TCPAddr)
		return !broken.Timeout() && (!known || !isTCP || peer.Port == server.port)
	}
	return errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, pgconn.ErrConnClosed) || errors.Is(err, driver.ErrBadConn)
}
