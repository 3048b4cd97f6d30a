// Package faketime runs a test on fake time, with a real NATS server and a real Postgres.
//
//	func TestSomething(t *testing.T) {
//		t.Parallel()
//		faketime.Run(t, meshtest.Migrate, func(t *testing.T) {
//			env := meshtest.New(t) // or faketime.Pool and faketime.NATS
//			time.Sleep(time.Minute)
//
// The test runs in a [testing/synctest] bubble. Its clock stands still while anything works, Postgres included, and
// jumps to the next timer when everything waits. So no timeout depends on how busy the machine is.
//
// # Postgres
//
// These follow the bubble's clock:
//
//   - now, transaction_timestamp, clock_timestamp and pg_sleep
//   - lock_timeout and statement_timeout, whether from SET, set_config or a default
//   - idle_in_transaction_session_timeout, if set_config sets it for one transaction
//   - the end of a lock wait or a deadlock, and the arrival of a notification
//
// These do not: current_timestamp, statement_timestamp, the times in pg_stat_activity, and the other timeouts. SHOW and
// RESET do not see the fake timeouts, and a rollback to a savepoint does not restore them.
//
// Tests share the server, so another test's open transaction holds back pg_snapshot_xmin for a real time.
//
// The kit replaces functions in pg_catalog, so it needs a superuser, and Postgres 15 or newer. On an older server,
// a test with a database skips.
//
// # Faults
//
// To cut or delay connections, wrap the DialFunc of a pool's Config, or pass a wrapper of the [Server] to
// nats.InProcessServer. To restart NATS, call [Server.Stop] and [Server.Start]; for Postgres, [CrashPostgres].
// A wrapper must not sleep in Write during a COPY, because pgx then waits for a mutex.
//
// # What stops the clock
//
// The clock cannot move while a goroutine waits for a socket, a process or a mutex. So a test must not listen on a
// port, or hold a mutex that others want while it sleeps; see package slowlock. After a real minute without a fake second, the test fails and
// shows the goroutines that stop the clock.
package faketime
