package natsconn

import (
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/rs/zerolog"

	"jetmesh/internal/obs/logging"
)

// connectGrace is how long the first connect may take without a warning. By then mesh.New has usually supplied the
// logger.
const connectGrace = time.Second

// A connLog logs the outages of a connection. A process logs each once, however many meshes and connections it has.
type connLog struct {
	hookOnce sync.Once

	mu        sync.Mutex
	log       zerolog.Logger // the outage logger; unset until a mesh supplies one
	lostAt    time.Time
	endOutage func() // nil unless this connection has logged the current outage
}

func (c *connLog) logger() *zerolog.Logger {
	c.mu.Lock()
	defer c.mu.Unlock()
	return new(logging.Or(c.log, logging.Default()))
}

// Logger returns the logger to which the connection's outages are written.
func Logger(nc *nats.Conn) *zerolog.Logger { return stateOf(nc, new(connLog)).log.logger() }

// LogOutages logs when the connection is lost and when it is restored. If several meshes share the connection, the
// first enabled logger is used. The connection's existing handlers are still called.
func LogOutages(nc *nats.Conn, log zerolog.Logger) {
	c := stateOf(nc, new(connLog)).log
	c.mu.Lock()
	if logging.IsZero(c.log) || c.log.GetLevel() == zerolog.Disabled {
		c.log = logging.Or(log, c.log)
	}
	c.mu.Unlock()
	c.hookOnce.Do(func() { c.hook(nc) })
}

func (c *connLog) hook(nc *nats.Conn) {
	server := serverFields(&nc.Opts)
	state := logging.AddNATSConn()
	next, nextOld := nc.DisconnectErrHandler(), nc.Opts.DisconnectedCB
	nc.SetDisconnectErrHandler(func(nc *nats.Conn, err error) {
		state.Lost()
		if err != nil && c.noteLoss(server["address"].(string)) { // err is nil when the program itself closes or reconnects
			c.logger().Warn().Fields(server).Err(err).Msg("NATS is away")
		}
		if next != nil {
			next(nc, err)
		} else if nextOld != nil {
			nextOld(nc)
		}
	})
	nc.SetReconnectHandler(runBefore(nc.ReconnectHandler(), func() {
		state.Back()
		if lostAt := c.noteEnd(); !lostAt.IsZero() {
			c.logger().Info().Fields(server).Dur("after", time.Since(lostAt).Round(time.Millisecond)).Msg("NATS is back")
		}
	}))
	nc.SetClosedHandler(runBefore(nc.ClosedHandler(), func() {
		state.Close()
		c.noteEnd()
	}))
}

// noteLoss reports whether the connection is the first to meet an outage. One that logs no warnings does not count.
func (c *connLog) noteLoss(address string) (first bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.endOutage != nil || c.log.GetLevel() > zerolog.WarnLevel {
		return false
	}
	c.lostAt = time.Now()
	c.endOutage = logging.BeginNATSOutage(address)
	return c.endOutage != nil
}

// noteEnd returns the start of the outage that this connection has logged, or zero.
func (c *connLog) noteEnd() (lostAt time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.endOutage == nil {
		return time.Time{}
	}
	c.endOutage()
	c.endOutage = nil
	return c.lostAt
}

func runBefore(next nats.ConnHandler, first func()) nats.ConnHandler {
	return func(nc *nats.Conn) {
		first()
		if next != nil {
			next(nc)
		}
	}
}

// serverFields returns log fields with a connection's addresses and user, without passwords or tokens.
func serverFields(o *nats.Options) map[string]any {
	var hosts []string
	for _, server := range append([]string{o.Url}, o.Servers...) {
		if u, err := parseServer(server[strings.LastIndex(server, "@")+1:]); err == nil && u.Host != "" {
			hosts = append(hosts, u.Host)
		}
	}
	fields := map[string]any{"address": strings.Join(hosts, ",")}
	if user := UserOf(strings.Join(o.Servers, ",")); user != "" {
		fields["user"] = user
	}
	return fields
}

// A connectWatcher warns when a new connection does not come up. It runs on a timer, because the client reports nothing
// while it waits for an address that does not respond.
type connectWatcher struct {
	log    *connLog
	server map[string]any

	mu         sync.Mutex
	timer      *time.Timer // nil before watch and after stop
	nc         *nats.Conn  // the connection; nil during the first attempt
	cause      error
	warned     bool
	warnedAuth bool // the warning about rejected credentials was logged
}

func (f *connectWatcher) watch(o *nats.Options) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.server = serverFields(o)
	f.cause = errors.New("no answer from a NATS server")
	f.timer = time.AfterFunc(connectGrace, f.check)
	o.ReconnectErrCB = func(nc *nats.Conn, err error) {
		f.recordFailure(nc, err)
		nc.Status() // synchronize on nc's lock: the client's next attempt overwrites the variable behind err
	}
	o.ClosedCB = runBefore(o.ClosedCB, func() { f.stop() })
	o.ConnectedCB = runBefore(o.ConnectedCB, func() {
		if f.stop() {
			f.log.logger().Info().Fields(f.server).Msg("NATS is connected now")
		}
	})
}

func (f *connectWatcher) recordFailure(nc *nats.Conn, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.nc = nc
	if err != nil {
		f.cause = err
	}
}

func (f *connectWatcher) stop() (warned bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.timer != nil {
		f.timer.Stop()
		f.timer = nil
	}
	return f.warned
}

func (f *connectWatcher) check() {
	// Warn first, because nc's methods block while the client dials.
	switch nc := f.warn(); {
	case nc == nil:
	case nc.IsClosed():
		f.stop()
	default:
		f.recordFailure(nc, nc.LastError()) // no callback fires if the server comes up later and rejects the user
	}
}

func (f *connectWatcher) warn() *nats.Conn {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.timer == nil {
		return nil
	}
	switch {
	case !f.warnedAuth && errors.Is(f.cause, nats.ErrAuthorization):
		f.warnedAuth = true
		f.log.logger().Warn().Fields(f.server).Err(f.cause).Msg("NATS does not accept the user or its password, trying again")
	case !f.warnedAuth && ExplainLongLogin(f.cause) != nil:
		f.warnedAuth = true
		f.log.logger().Warn().Fields(f.server).Err(ExplainLongLogin(f.cause)).Msg("NATS does not accept so long a login, trying again")
	case !f.warned:
		f.log.logger().Warn().Fields(f.server).Err(f.cause).Msg("cannot connect to NATS, trying again: check the address and port")
	}
	f.warned = true
	f.timer.Reset(connectGrace)
	return f.nc
}

// ExplainLongLogin adds the remedy to the error of a login that exceeds the server's max_control_line, as a JWT with
// the admin role's permissions does. It returns nil for any other error.
func ExplainLongLogin(err error) error {
	if err == nil || !strings.Contains(strings.ToLower(err.Error()), "maximum control line exceeded") {
		return nil
	}
	return errors.New("the user's JWT is longer than the server accepts: set `max_control_line: 32768` in the configuration of each NATS server")
}
