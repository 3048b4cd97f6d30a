package pgtest

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// admin creates and drops databases over one connection.
type admin struct {
	server       url.URL
	conn         *pgx.Conn
	prefix       string // name prefix of this process's databases
	created      int
	major        int    // the server's major version
	copyStrategy string // CREATE DATABASE clause that selects the faster way to copy
}

func newAdmin(server string) (*admin, error) {
	u, err := url.Parse(server)
	if err != nil || (u.Scheme != "postgres" && u.Scheme != "postgresql") {
		return nil, fmt.Errorf("%s is not a postgres:// URL", urlVariable)
	}
	a := &admin{server: *u, prefix: "jetmesh_test_" + strings.ToLower(rand.Text()[:8])}
	// Copying files is faster than writing the copy to the WAL, unless fsync is on. The strategy option exists since
	// PostgreSQL 15.
	const facts = `select current_setting('server_version_num')::int / 10000,
		case when current_setting('server_version_num')::int >= 150000
		and current_setting('fsync')::bool = false then ' strategy file_copy' else '' end`
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if a.conn, err = pgx.Connect(ctx, server); err != nil {
		return nil, err
	}
	if err := a.conn.QueryRow(ctx, facts).Scan(&a.major, &a.copyStrategy); err != nil {
		_ = a.conn.Close(ctx)
		return nil, err
	}
	_, encrypted := a.conn.PgConn().Conn().(*tls.Conn)
	if !encrypted && !u.Query().Has("sslmode") { // pgx does without TLS by default, but lib/pq demands it
		a.server.RawQuery = strings.TrimPrefix(u.RawQuery+"&sslmode=disable", "&")
	}
	return a, nil
}

func (a *admin) close() error { return a.conn.Close(context.Background()) }

// url returns the URL of a database on the server.
func (a *admin) url(database string) string {
	u := a.server
	u.Path = "/" + database
	return u.String()
}

// create creates a database from the template from, and returns its name.
func (a *admin) create(from string) (string, error) {
	a.created++
	name := fmt.Sprintf("%s_%d", a.prefix, a.created)
	return name, a.exec("create database " + name + " template " + from + a.copyStrategy)
}

// drop removes a database, if it exists, and closes its connections.
func (a *admin) drop(name string) error {
	return a.exec("drop database if exists " + name + " with (force)")
}

// seal prepares a database for use as a template by closing all connections to it. It polls for that itself, because
// the server would check only every 100 ms.
//
// It first connects once more, so that the server writes its catalog cache file, which copies inherit. Without that
// file, connections to a copy read the whole catalog.
func (a *admin) seal(name string) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	last, err := pgx.Connect(ctx, a.url(name))
	if err != nil {
		return err
	}
	if err := last.Close(ctx); err != nil {
		return err
	}
	if err := a.exec("alter database " + name + " allow_connections false"); err != nil {
		return err
	}
	for {
		var left int
		err := a.conn.QueryRow(ctx, `select count(pg_terminate_backend(pid))
			from pg_stat_activity where datname = $1`, name).Scan(&left)
		if err != nil {
			return fmt.Errorf("end the connections of %s: %w", name, err)
		}
		if left == 0 {
			return nil
		}
		time.Sleep(time.Millisecond)
	}
}

func (a *admin) exec(sql string) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if _, err := a.conn.Exec(ctx, sql); err != nil {
		return fmt.Errorf("%s: %w", sql, err)
	}
	return nil
}
