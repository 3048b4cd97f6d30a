//go:build full

package faketime

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/lab/testkit/pgtest"
)

func twoRows(ctx context.Context, url string) error {
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, `create table item (id int primary key, at timestamptz default now()); insert into item values (1), (2)`)
	return err
}

func withPool(t *testing.T, test func(*testing.T, *pgxpool.Pool)) {
	t.Helper()
	t.Parallel()
	Run(t, twoRows, func(t *testing.T) { test(t, Pool(t)) })
}

type querier interface {
	Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
	QueryRow(context.Context, string, ...any) pgx.Row
}

func execute(t *testing.T, db querier, sql string) {
	t.Helper()
	if _, err := db.Exec(t.Context(), sql); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
}

func value[T any](t *testing.T, db querier, sql string) (v T) {
	t.Helper()
	if err := db.QueryRow(t.Context(), sql).Scan(&v); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
	return v
}

func wantTime(t *testing.T, db querier, sql string, want time.Time) {
	t.Helper()
	if got := value[time.Time](t, db, sql); !got.Equal(want) {
		t.Errorf("%s: got %s, want %s", sql, got, want)
	}
}

func begin(t *testing.T, pool *pgxpool.Pool, sql string) pgx.Tx {
	t.Helper()
	tx, err := pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tx.Rollback(context.Background()) })
	execute(t, tx, sql)
	return tx
}

// wantResult runs sql, and checks the fake time that it takes and its error. "" means no error.
func wantResult(t *testing.T, db querier, sql string, after time.Duration, failure string) {
	t.Helper()
	start := time.Now()
	_, err := db.Exec(t.Context(), sql)
	if took := time.Since(start); took != after || (err == nil) != (failure == "") || err != nil && !strings.Contains(err.Error(), failure) {
		t.Errorf("%s: got %v after %s, want %q after %s", sql, err, took, failure, after)
	}
}

const (
	lockFirst  = `update item set id = id where id = 1`
	lockSecond = `update item set id = id where id = 2`
	realSleep  = `select real_pg_sleep(0.05)` // stands for work on a busy machine

	byLock      = "lock timeout (SQLSTATE 55P03)"
	byStatement = "statement timeout (SQLSTATE 57014)"
)

func TestNowIsFixedInATransactionWhileTheClockMoves(t *testing.T) {
	withPool(t, func(t *testing.T, pool *pgxpool.Pool) {
		time.Sleep(time.Hour + time.Microsecond)
		began := time.Now()
		tx := begin(t, pool, `set transaction isolation level repeatable read; set local search_path = pg_catalog`)
		time.Sleep(time.Minute)
		wantTime(t, pool, `select now()`, time.Now())
		wantTime(t, tx, `select now()`, began)
		wantTime(t, tx, `select transaction_timestamp()`, began)
		wantTime(t, tx, `insert into public.item values (3) returning at`, began)
		wantTime(t, tx, `select clock_timestamp()`, time.Now())
	})
}

func TestDatabasesAreSeparateAndShareTheClock(t *testing.T) {
	withPool(t, func(t *testing.T, first *pgxpool.Pool) {
		second := Pool(t)
		execute(t, first, `delete from item`)
		if n := value[int](t, second, `select count(*) from item`); n != 2 {
			t.Errorf("the second database has %d rows, want 2", n)
		}
		time.Sleep(time.Hour)
		wantTime(t, first, `select clock_timestamp()`, time.Now())
		wantTime(t, second, `select clock_timestamp()`, time.Now())
	})
}

func TestWorkTakesNoTime(t *testing.T) {
	withPool(t, func(t *testing.T, pool *pgxpool.Pool) {
		tx := begin(t, pool, `set local statement_timeout = 1`)
		wantResult(t, tx, realSleep, 0, "")

		// Both directions carry more than a socket holds.
		start, large, batch := time.Now(), strings.Repeat("x", 1<<20), new(pgx.Batch)
		for range 12 {
			batch.Queue(`select $1::text`, large)
		}
		if err := tx.SendBatch(t.Context(), batch).Close(); err != nil {
			t.Error(err)
		}
		n, err := tx.CopyFrom(t.Context(), pgx.Identifier{"item"}, []string{"id"}, pgx.CopyFromRows([][]any{{3}, {4}}))
		if n != 2 || err != nil || time.Since(start) != 0 {
			t.Errorf("copied %d rows in %s: %v", n, time.Since(start), err)
		}
	})
}

func TestLockWaitEndsWhenTheHolderCommits(t *testing.T) {
	withPool(t, func(t *testing.T, pool *pgxpool.Pool) {
		holder, waiter := begin(t, pool, lockFirst), begin(t, pool, `set local lock_timeout = 10`)
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() {
			time.Sleep(9 * time.Millisecond)
			wantResult(t, holder, realSleep+`; commit`, 0, "")
		})
		end := time.Now().Add(9 * time.Millisecond)
		wantTime(t, waiter, lockFirst+` returning clock_timestamp()`, end)
		if late := time.Since(end); late != 0 {
			t.Errorf("the answer came %s after the commit", late)
		}
	})
}

func TestTimeoutsEndAWaitOnFakeTime(t *testing.T) {
	withPool(t, func(t *testing.T, pool *pgxpool.Pool) {
		begin(t, pool, lockFirst)
		for _, c := range []struct {
			set, sql string
			after    time.Duration
			failure  string
		}{
			{`set local lock_timeout = '20s'`, lockFirst, 20 * time.Second, byLock},
			{`SET lock_timeout TO 1`, lockFirst, time.Millisecond, byLock},
			{`select 1`, `select set_config('lock_timeout', '333', true); ` + lockFirst, 333 * time.Millisecond, byLock},
			{`set local lock_timeout = '3s'; set local statement_timeout = '2s'`, lockFirst, 2 * time.Second, byStatement},
			{`set local statement_timeout = '2s'`, `select pg_sleep(3600)`, 2 * time.Second, byStatement},
			{`set local statement_timeout = '2s'`, `select pg_sleep(1.5); select pg_sleep(1.5)`, 3 * time.Second, ""},
			{`set local lock_timeout = '1s'`, `select pg_sleep(2)`, 2 * time.Second, ""},
			{`set local lock_timeout = '1s'`, `do $$ begin for i in 1..3 loop
				begin ` + lockFirst + `; exception when lock_not_available then null; end;
			end loop; end $$`, 3 * time.Second, ""},
		} {
			tx := begin(t, pool, c.set)
			wantResult(t, tx, c.sql, c.after, c.failure)
			_ = tx.Rollback(t.Context())
		}
	})
}

func TestDefaultTimeoutReturnsAfterALocalOne(t *testing.T) {
	withPool(t, func(t *testing.T, pool *pgxpool.Pool) {
		pgtest.Alter(t, pool, `lock_timeout = '7s'`)
		begin(t, pool, lockFirst)
		other := pgtest.Reopen(t, pool, func(*pgx.ConnConfig) {})
		if got := value[string](t, other, `select current_setting('lock_timeout')`); got != "7s" {
			t.Errorf("lock_timeout is %s, want 7s", got)
		}
		wantResult(t, other, `set local lock_timeout = '1s'; `+lockFirst, time.Second, byLock)
		wantResult(t, other, lockFirst, 7*time.Second, byLock)
		wantResult(t, other, `begin; set local lock_timeout = '1s'; commit; select pg_sleep(0); `+lockFirst, 7*time.Second, byLock)
	})
}

func TestWaitForAnotherDatabaseTakesNoTime(t *testing.T) {
	withPool(t, func(t *testing.T, pool *pgxpool.Pool) {
		stranger, err := pgconn.Connect(context.Background(), Pool(t).Config().ConnString())
		if err != nil {
			t.Fatal(err)
		}
		defer stranger.Close(context.Background())
		lock := `comment on database ` + pool.Config().ConnConfig.Database + ` is ''`
		if err := stranger.Exec(context.Background(), `begin; `+lock).Close(); err != nil {
			t.Fatal(err)
		}
		commit := stranger.Exec(context.Background(), `select real_pg_sleep(0.3); commit`) // does not wait
		wantResult(t, pool, `set local lock_timeout = 1; `+lock, 0, "")
		if err := commit.Close(); err != nil {
			t.Error(err)
		}
	})
}

// A deafConn sends, but never hears an answer.
type deafConn struct{ net.Conn }

func (c deafConn) Read([]byte) (int, error) {
	_, err := io.Copy(io.Discard, c.Conn)
	return 0, cmp.Or(err, io.EOF)
}

func TestTimePassesWhilePostgresWaitsForAPassword(t *testing.T) {
	withPool(t, func(t *testing.T, pool *pgxpool.Pool) {
		cfg := pool.Config().ConnConfig
		dial := cfg.DialFunc
		cfg.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			return deafConn{conn}, err
		}
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			_, _ = pgx.ConnectConfig(context.Background(), cfg) // until the first database is closed
		}()
		time.Sleep(time.Minute)
		select {
		case <-ended:
			t.Error("Postgres gave up waiting before fake time passed")
		default:
		}
		Pool(t) // its end must not wait for that backend
	})
}

func TestTimePassesWhilePostgresWaitsForRows(t *testing.T) {
	withPool(t, func(t *testing.T, pool *pgxpool.Pool) {
		n, err := pool.CopyFrom(t.Context(), pgx.Identifier{"item"}, []string{"id"}, pgx.CopyFromSlice(2, func(i int) ([]any, error) {
			time.Sleep(time.Second)
			return []any{3 + i}, nil
		}))
		if n != 2 || err != nil {
			t.Errorf("copied %d rows: %v", n, err)
		}
	})
}

func TestContextEndsALockWait(t *testing.T) {
	withPool(t, func(t *testing.T, pool *pgxpool.Pool) {
		begin(t, pool, lockFirst)
		waiter, start := begin(t, pool, lockSecond), time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := waiter.Exec(ctx, lockFirst); !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != 5*time.Second {
			t.Errorf("got %v after %s, want the deadline after 5s", err, time.Since(start))
		}
		execute(t, pool, lockSecond) // the waiter's transaction ends
	})
}

func TestDeadlockEndsWithinASecond(t *testing.T) {
	withPool(t, func(t *testing.T, pool *pgxpool.Pool) {
		start, results := time.Now(), make(chan error)
		for tx, sql := range map[pgx.Tx]string{begin(t, pool, lockFirst): lockSecond, begin(t, pool, lockSecond): lockFirst} {
			go func() {
				_, err := tx.Exec(t.Context(), sql)
				results <- err
			}()
		}
		err := errors.Join(<-results, <-results)
		if err == nil || strings.Count(err.Error(), pgerrcode.DeadlockDetected) != 1 || time.Since(start) > time.Second {
			t.Errorf("got %v after %s, want one deadlock within 1s", err, time.Since(start))
		}
	})
}

func TestNotificationArrivesAtTheCommit(t *testing.T) {
	withPool(t, func(t *testing.T, pool *pgxpool.Pool) {
		listener, err := pgx.ConnectConfig(t.Context(), pool.Config().ConnConfig)
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close(t.Context())
		execute(t, listener, `listen news`)
		for _, sql := range []string{`notify news`, `select pg_notify('news', '')`} {
			tx := begin(t, pool, sql)
			time.Sleep(time.Millisecond)
			execute(t, tx, `commit`)
			start := time.Now()
			if _, err := listener.WaitForNotification(t.Context()); err != nil || time.Since(start) != 0 {
				t.Errorf("%s: got %v after %s, want a notification at once", sql, err, time.Since(start))
			}
		}
	})
}

func TestCutConnectionReleasesItsLocksAtOnce(t *testing.T) {
	withPool(t, func(t *testing.T, pool *pgxpool.Pool) {
		var wire net.Conn
		holder := begin(t, pgtest.Reopen(t, pool, func(cfg *pgx.ConnConfig) {
			dial := cfg.DialFunc
			cfg.DialFunc = func(ctx context.Context, network, address string) (_ net.Conn, err error) {
				wire, err = dial(ctx, network, address)
				return wire, err
			}
		}), lockFirst)
		time.AfterFunc(1100*time.Millisecond, func() { _ = wire.Close() })
		wantResult(t, pool, lockFirst, 1100*time.Millisecond, "")
		if err := holder.Commit(t.Context()); err == nil {
			t.Error("committed over a cut connection")
		}
	})
}

func TestClockSurvivesTheEndOfAllSessions(t *testing.T) {
	withPool(t, func(t *testing.T, pool *pgxpool.Pool) {
		victim := begin(t, pool, lockFirst)
		execute(t, pool, `select pg_terminate_backend(pid, 60000) from pg_stat_activity
			where datname = current_database() and pid <> pg_backend_pid() and backend_type = 'client backend'`)
		time.Sleep(time.Minute)
		wantTime(t, pool, `select clock_timestamp()`, time.Now())
		wantResult(t, victim, `select 1`, 0, pgerrcode.AdminShutdown)
	})
}
