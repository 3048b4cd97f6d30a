package pooler

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// ErrNeedsSession marks work that was refused because the connection has no Postgres session to itself.
var ErrNeedsSession = errors.New("a pooler in transaction mode provides no session")

// BackendSQL returns the process id of the Postgres session.
const BackendSQL = `select pg_backend_pid()`

// A Backend runs [BackendSQL] on one connection.
type Backend func(context.Context) (pid uint32, err error)

// BackendOf returns the Backend of a pgx connection. It prepares no statement.
func BackendOf(conn *pgconn.PgConn) Backend {
	return func(ctx context.Context) (uint32, error) {
		results, err := conn.Exec(ctx, BackendSQL).ReadAll()
		if err != nil {
			return 0, fmt.Errorf("look for a pooler: %w", err)
		}
		if len(results) != 1 || len(results[0].Rows) != 1 {
			return 0, errors.New("look for a pooler: the server returned no process id")
		}
		pid, err := strconv.ParseUint(string(results[0].Rows[0][0]), 10, 32)
		return uint32(pid), err
	}
}

// Behind reports whether a pooler answers in place of Postgres. A pooler makes up the process id that it sends at login.
func Behind(ctx context.Context, conn *pgconn.PgConn) (bool, error) {
	pid, err := BackendOf(conn)(ctx)
	return err == nil && pid != conn.PID(), err
}

// KeepsSession reports whether conn has a Postgres session to itself: it is direct, or its pooler is in session mode.
// Behind a pooler it opens a second connection for a moment, and reports false if the pooler refuses that.
func KeepsSession(ctx context.Context, conn *pgx.Conn) (bool, error) {
	if behind, err := Behind(ctx, conn.PgConn()); !behind {
		return err == nil, err
	}
	other, err := connectBare(ctx, conn.Config())
	if err != nil {
		return false, ctx.Err()
	}
	defer other.Close(ctx)
	return Separate(ctx, BackendOf(conn.PgConn()), BackendOf(other))
}

const (
	rounds       = 10
	otherTimeout = 2 * time.Second
)

// Separate reports whether own keeps its session while other, a connection to the same address, takes turns with it.
//
// A pooler does not tell its mode, and a test with a setting or LISTEN would leave that behind. In transaction mode it
// reuses either the session that was freed last, which other then gets, or each in turn, which changes own's.
func Separate(ctx context.Context, own, other Backend) (bool, error) {
	first, err := own(ctx)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	for range rounds {
		separate := make(chan bool, 1)
		asking.Go(func() {
			theirs, err := other(ctx)
			separate <- err == nil && theirs != first
		})
		select {
		case ok := <-separate:
			if !ok {
				return false, ctx.Err()
			}
		case <-time.After(otherTimeout):
			// The pooler has no session left. In transaction mode, own now queues behind other.
			pid, err := own(ctx)
			select {
			case <-separate:
				return false, err
			case <-time.After(otherTimeout / 4):
				return pid == first, err
			}
		}
		for range 2 {
			if pid, err := own(ctx); pid != first {
				return false, err
			}
		}
	}
	return true, nil
}
