package faketime

import (
	"context"
	"os"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5"
)

// databases lists those of this process.
var databases struct {
	sync.Mutex
	list []*database
}

// CrashPostgres kills a backend, so that the server ends all sessions and recovers from its WAL. No commit is lost, and
// no fake time passes. Only a test that a [Host] runs may call it, since other tests share their server.
func CrashPostgres(tb testing.TB) {
	tb.Helper()
	synctest.Wait()
	databases.Lock()
	defer databases.Unlock()
	ctx, cfg := context.Background(), databases.list[0].cfg
	var conns [2]*pgx.Conn
	for i := range conns {
		conn, err := pgx.ConnectConfig(ctx, cfg)
		if err != nil {
			tb.Fatalf("faketime: %v", err)
		}
		defer conn.Close(ctx)
		conns[i] = conn
	}
	victim, witness := conns[0], conns[1]
	if _, err := victim.Exec(ctx, `checkpoint`); err != nil { // the server's commits do not wait for the WAL
		tb.Fatalf("faketime: %v", err)
	}
	backend, err := os.FindProcess(int(victim.PgConn().PID()))
	if err == nil {
		err = backend.Kill()
	}
	if err != nil {
		tb.Fatalf("faketime: kill a backend: %v", err)
	}
	_, _ = witness.WaitForNotification(ctx) // it fails once the server has noticed
	for {
		if conn, err := pgx.ConnectConfig(ctx, cfg); err == nil {
			_ = conn.Close(ctx)
			break
		}
	}
	for _, db := range databases.list { // the recovery has reset the clocks, which are unlogged
		db.clockMu.Lock()
		db.clock = 0
		db.clockMu.Unlock()
		db.setClock()
	}
}
