package embedded

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine/expiry"
	"jetmesh/internal/pg/pooler"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
	"jetmesh/outbox"
)

// leaseTimes are counted from the last renewal. The gap between trust and expiry lets the holder stop NATS, and
// outlasts the 7 s after which its ordered handlers are cut off.
type leaseTimes struct {
	renew  time.Duration
	trust  time.Duration // the holder stops NATS
	expiry time.Duration // another instance may take the lease
}

var defaultTimes = leaseTimes{renew: time.Second, trust: 10 * time.Second, expiry: 20 * time.Second}

// A lease is the right to run NATS for a schema. An advisory lock would not do: it ends with its connection while the
// holder still runs, and a pooler shares it between clients.
//
// The lease is a row of table admin_backup, which only the schema's owner may write and `jetmesh outbox detach`
// empties. No bucket has the row's name, so backups ignore it. Column revision identifies one tenure and is 0 while
// the lease is free; saved_at is the last renewal. The document names the holder, its subscriptions, and the folder and
// version of the latest store.
type lease struct {
	db     readcommitted.DB // has its own connection, so that busy handlers cannot delay a renewal
	schema outbox.Schema
	times  leaseTimes
	holder string // this instance's host and path
	folder *folder

	tenure   int64
	deadline expiry.Deadline
	ousted   bool        // another instance took the last tenure
	store    latestStore // zero before the first start
}

// latestStore says whose store was used last.
type latestStore struct {
	folder, holder string
	version        int64
}

func newLease(pool *pgxpool.Pool, schema outbox.Schema, dir *folder, times leaseTimes) (*lease, error) {
	host, err := os.Hostname()
	if err != nil {
		return nil, fmt.Errorf("embedded: name this instance: %w", err)
	}
	own, err := pooler.Copy(context.Background(), pool.Config(), 2)
	if err != nil {
		return nil, fmt.Errorf("embedded: open a connection for the lease: %w", err)
	}
	return &lease{db: readcommitted.DB{Pool: own}, schema: schema, times: times, holder: host + ":" + dir.path, folder: dir}, nil
}

func (l *lease) close() { l.db.Pool.Close() }

// takeLease succeeds at once for the holder's host and folder: the folder's lock proves that the holder has died. That
// does not hold for an ousted instance, since a cloned machine has the same host and folder. A restart of Postgres
// counts as a renewal, because a failover can lose the last ones.
const takeLease = `
insert into {{schema}}.admin_backup as b (bucket, key, document, store, revision, saved_at)
values ('embedded', 'lease', json_build_object('holder', $1::text, 'folder', $2::text), 0, $3::bigint, clock_timestamp())
on conflict (bucket, key) do update
set document = (b.document::jsonb || excluded.document::jsonb)::json, revision = excluded.revision, saved_at = clock_timestamp()
where b.revision = 0 or not $6::bool and b.document::jsonb @> excluded.document::jsonb
	or $4::bool and greatest(b.saved_at, pg_postmaster_start_time()) + $5::bigint * interval '1 ms' < clock_timestamp()
returning coalesce(document->>'storeFolder', ''), coalesce(document->>'storeHolder', ''),
	case when document->>'versionOf' = document->>'storeFolder' then (document->>'version')::bigint else 0 end, ` + readcommitted.DurableCommitSQL

const selectHolder = `select document->>'holder' from {{schema}}.admin_backup where bucket = 'embedded' and key = 'lease'`

// take tries to take the lease; an expired one only if takeExpired is set. It returns the other holder, or "".
func (l *lease) take(ctx context.Context, takeExpired bool) (holder string, err error) {
	ctx, cancel := context.WithTimeout(ctx, l.times.trust/2)
	defer cancel()
	asked := time.Now()
	l.tenure = rand.Int64N(math.MaxInt64) + 1
	err = l.db.QueryRow(ctx, l.schema.SQL(takeLease), l.holder, l.folder.id, l.tenure, takeExpired, l.times.expiry.Milliseconds(), l.ousted).
		Scan(&l.store.folder, &l.store.holder, &l.store.version, nil)
	if errors.Is(err, pgx.ErrNoRows) {
		err = l.db.QueryRow(ctx, l.schema.SQL(selectHolder)).Scan(&holder)
		return holder, err
	}
	l.deadline = expiry.After(asked, l.times.trust)
	return "", err
}

var errLeaseTaken = errors.New("another instance has taken the lease")

// update applies the assignments to the row, if the tenure still lasts. Their parameters begin at $2.
func (l *lease) update(ctx context.Context, assignments string, args ...any) error {
	ctx, cancel := context.WithTimeout(ctx, l.times.trust/3)
	defer cancel()
	statement := `update {{schema}}.admin_backup set ` + assignments + ` where bucket = 'embedded' and key = 'lease' and revision = $1::bigint
		returning ` + readcommitted.DurableCommitSQL
	err := l.db.QueryRow(ctx, l.schema.SQL(statement), append([]any{l.tenure}, args...)...).Scan(nil)
	if errors.Is(err, pgx.ErrNoRows) {
		return errLeaseTaken
	}
	return err
}

// recordStore notes that this instance's store is the latest from now on, and which subscriptions it runs. It retries
// until ctx ends.
func (l *lease) recordStore(ctx context.Context, subscriptions []string) error {
	const record = `document = (document::jsonb || jsonb_build_object(` + storeVersion + `, 'folder', $3::text, 'storeFolder', $3::text,
		'storeHolder', $4::text, 'subscriptions', $5::text[], 'subscriptionsOf', revision::text))::json`
	if err := l.folder.raiseVersion(); err != nil {
		return err
	}
	for range retry.NowAndEvery(ctx, l.times.renew) {
		if l.update(ctx, record, l.folder.version(), l.folder.id, l.holder, subscriptions) == nil {
			return nil
		}
	}
	return ctx.Err()
}

// hold renews the lease while work runs, even after ctx has ended, and then frees it. If the lease can no longer be
// trusted, hold calls losing and ends work's context; it then returns lost, and leaves the lease to expire.
func (l *lease) hold(ctx context.Context, work func(held context.Context) error, losing func(cause error)) (lost bool, err error) {
	held, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	var mu sync.Mutex
	var failure error // of the latest renewal
	var running sync.WaitGroup
	running.Go(func() {
		for range retry.Every(held, l.times.renew) {
			asked := time.Now()
			err := l.update(held, `saved_at = clock_timestamp()`)
			mu.Lock()
			failure = err
			if err == nil {
				l.deadline = expiry.After(asked, l.times.trust)
			}
			mu.Unlock()
		}
	})
	running.Go(func() { // apart from the renewals, which can hang
		for range retry.Every(held, 100*time.Millisecond) {
			mu.Lock()
			passed, cause := l.deadline.Passed(), failure
			mu.Unlock()
			l.ousted = errors.Is(cause, errLeaseTaken)
			lost = passed || l.ousted
			if lost {
				losing(cause)
				end()
				return
			}
		}
	})
	err = work(held)
	end()
	running.Wait()
	if !lost {
		_ = l.update(context.WithoutCancel(ctx), `revision = 0`) // after a failure the lease expires
	}
	return lost, err
}
