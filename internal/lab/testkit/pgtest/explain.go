package pgtest

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// Explaining returns a second pool, which passes auto_explain's JSON to see after each statement. Unlike EXPLAIN, that
// shows the plan that the statement has really used.
func Explaining(tb testing.TB, pool *pgxpool.Pool, see func(explained []byte)) *pgxpool.Pool {
	return Reopen(tb, pool, func(c *pgx.ConnConfig) {
		c.RuntimeParams["options"] = "-c session_preload_libraries=auto_explain -c auto_explain.log_min_duration=0 -c auto_explain.log_analyze=on " +
			"-c auto_explain.log_timing=off -c auto_explain.log_format=json -c auto_explain.log_level=notice"
		c.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
			if _, plan, ok := strings.Cut(n.Message, "plan:"); ok {
				see([]byte(plan))
			}
		}
	})
}
