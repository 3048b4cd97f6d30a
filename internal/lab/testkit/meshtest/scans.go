package meshtest

// TableScans returns the number of sequential scans of the given tables. Postgres reliably counts only those of closed
// connections, so stop everything that uses the outbox first. Use auto_explain to find the statements responsible.
func (e *Env) TableScans(tables ...string) (n int) {
	e.tb.Helper()
	read := func(sql string, args ...any) {
		e.tb.Helper()
		if err := e.Pool.QueryRow(e.Context(), sql, args...).Scan(&n); err != nil {
			e.tb.Fatal(err)
		}
	}
	e.Pool.Reset()
	Await(e.tb, "other connections to end", func() bool {
		read(`select count(*) from pg_stat_activity where datname = current_database() and pid <> pg_backend_pid() and backend_type = 'client backend'`)
		return n == 0
	})
	read(`select sum(seq_scan) from pg_stat_user_tables where schemaname = 'mesh' and relname = any($1)`, tables)
	return n
}
