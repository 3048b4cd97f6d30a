package anydriver

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"strings"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"
)

// SQLState returns the SQLSTATE code of a Postgres error, or "" for any other error. Drivers need not reveal the code,
// so no guarantee may depend on it.
func SQLState(err error) string {
	if pg := interface{ SQLState() string }(nil); errors.As(err, &pg) { // pgx and lib/pq
		return pg.SQLState()
	}
	if pg := interface{ Field(byte) string }(nil); errors.As(err, &pg) { // bun's pgdriver
		return pg.Field('C')
	}
	return ""
}

// IsUnreachable reports whether a driver's error means that a connection broke, or that Postgres takes none for now.
// Errors that need a change of settings, such as a wrong password, do not count.
func IsUnreachable(err error) bool {
	if code := SQLState(err); code != "" {
		// A connection exception, a refused login, a shutdown or start, too many connections, or a database that allows none.
		return strings.HasPrefix(code, "08") || strings.HasPrefix(code, "28") || strings.HasPrefix(code, "57P") || code == pgerrcode.TooManyConnections || code == pgerrcode.ObjectNotInPrerequisiteState
	}
	for _, broken := range []error{io.EOF, io.ErrUnexpectedEOF, driver.ErrBadConn, sql.ErrConnDone, pgconn.ErrConnClosed,
		pgconn.ErrReadOnlyConnection, pgconn.ErrStandbyConnection} { // these two: a failover has no primary yet
		if errors.Is(err, broken) {
			return true
		}
	}
	// A custom dialer, such as a cloud connector, has errors of its own.
	return errors.As(err, new(net.Error)) || IsConnectError(err)
}

// IsConnectError reports whether pgx could not open a connection. Connect and Connect2 each have their own error type.
func IsConnectError(err error) bool {
	return errors.As(err, new(*pgconn.ConnectError)) || errors.As(err, new(*pgconn.ConnectionError))
}
