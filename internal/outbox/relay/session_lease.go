package relay

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/expiry"
	"jetmesh/internal/engine/traffic"
	"jetmesh/internal/identity"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/pgoutage"
	"jetmesh/internal/pg/pooler"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
)

// A lease makes its holder the active relay. It is stored in table meta and expires by the database's clock. Each new
// holder raises the epoch, and every write of a relay checks the epoch first, so late writes of a former holder change
// nothing.
//
// Publishes cannot be fenced that way. So the holder stops publishing once the lease time has passed since it
// requested the latest renewal, by its wall clock or its monotonic clock. The lease also ends if the database has lost
// transactions since the latest renewal; see repair_recovery.go.
type lease struct {
	relay    *Relay
	sql      positionSQL
	epoch    int64
	deadline atomic.Pointer[expiry.Deadline]
	position atomic.Pointer[walPosition]
	renewals traffic.Recent // their round trip and commit
	lapsed   chan struct{}  // signals a renewal so late that writers had stopped sending NOTIFY

	home             string // identity of the database
	waited           bool   // the relay was a standby first
	inherited        bool   // the previous holder did not release its lease
	previousHolder   string
	previousEnd      *time.Time  // when the previous lease was to expire; nil if it was released
	noDataLoss       atomic.Bool // the session has verified that the database lost no transaction
	positionRecorded atomic.Bool // NATS has stored this session's WAL position
}

const maxLeaseRetry = time.Second // longest pause between a standby's tries for the lease

// renewInterval is the time between renewals, and the timeout of each.
func (l *lease) renewInterval() time.Duration { return l.relay.tuning.Lease / 4 }

// errLeaseLost ends a session. The relay then becomes a standby.
var errLeaseLost = errors.New("the lease was lost: another relay has taken over, Postgres did not renew it in time, or another database has taken over")

// takeLease waits until the lease is free, and takes it. A lease that ends far in the future counts as free: the
// database's clock was set back.
func (r *Relay) takeLease(ctx context.Context) (*lease, error) {
	const take = `update {{schema}}.meta m set lease_holder = $1, lease_epoch = m.lease_epoch + 1, lease_until = clock_timestamp() + $2 * interval '1 ms'
		from (select lease_holder, lease_until from {{schema}}.meta) earlier
		where (m.lease_until is null or m.lease_until not between clock_timestamp() and clock_timestamp() + $2 * interval '2 ms')
			and not ` + identity.UnadoptedSQL + `
		returning m.lease_epoch, earlier.lease_holder is not null, coalesce(earlier.lease_holder, ''), earlier.lease_until, {{schema}}.home(), m.lease_until, `
	sql, err := r.choosePositionSQL(ctx)
	if err != nil {
		return nil, err
	}
	for waiting := false; ; waiting = true {
		l := &lease{relay: r, sql: sql, waited: waiting, lapsed: make(chan struct{}, 1)}
		here := &walPosition{Asked: r.m.Now()}
		asked := time.Now()
		l.position.Store(here)
		l.extend(asked)
		r.health.leaseAskedAt.Store(&asked)
		err := r.db.QueryRow(ctx, r.cfg.Schema.SQL(take+sql.columns), r.m.Instance()+store.HolderStarting, r.tuning.Lease.Milliseconds()).
			Scan(&l.epoch, &l.inherited, &l.previousHolder, &l.previousEnd, &l.home, &here.Lease, &here.Timeline, &here.WAL)
		r.health.leaseAskedAt.Store(nil)
		if err == nil {
			r.clock.observe(l.epoch, here.Lease.Add(-r.tuning.Lease), asked, time.Now())
			return l, nil
		}
		if !errors.Is(err, pgx.ErrNoRows) {
			return nil, fmt.Errorf("take the relay's lease: %w", err)
		}
		if err := r.host.RequireMeta(ctx); err != nil {
			return nil, err
		}
		if !waiting {
			r.log.Info().Msg("another relay works on this outbox, waiting to take over")
		}
		if err := retry.Sleep(ctx, min(r.cfg.PollInterval, maxLeaseRetry)); err != nil {
			return nil, err
		}
	}
}

// holder is the name under which the lease is renewed. A database that has lost a lease gives out its epoch again,
// perhaps to the same process. So only the session that has stored the checkpoint uses the name in that checkpoint.
func (l *lease) holder() string {
	if l.positionRecorded.Load() {
		return l.relay.m.Instance()
	}
	return l.relay.m.Instance() + store.HolderStarting
}

// valid reports whether the lease is certain not to have expired.
func (l *lease) valid() bool {
	ends := l.deadline.Load()
	return ends != nil && !ends.Passed()
}

// extend sets the local deadline. It counts from the time of the request, so it expires before the database's deadline.
func (l *lease) extend(asked time.Time) {
	l.deadline.Store(new(expiry.After(asked, l.relay.tuning.Lease)))
}

// renewLoop renews the lease until ctx ends.
func (l *lease) renewLoop(ctx context.Context) error {
	renewed := time.Now()
	for range retry.Every(ctx, l.renewInterval()) {
		asked := time.Now()
		err := l.renew(ctx)
		switch {
		case err == nil:
			if time.Since(renewed) > l.relay.tuning.Lease-store.NotifyMargin {
				select {
				case l.lapsed <- struct{}{}:
				default:
				}
			}
			renewed = asked
		case ctx.Err() != nil:
		case errors.Is(err, errLeaseLost) || !l.valid():
			return errLeaseLost
		default:
			pgoutage.Retry(l.relay.log, l.relay.appPool, err).Msg("cannot renew the relay's lease, retrying")
		}
	}
	return nil
}

func (l *lease) renew(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, l.renewInterval())
	defer cancel()
	asked := time.Now()
	since := l.position.Load()
	here := &walPosition{Asked: l.relay.m.Now()}
	var statementSeconds float64 // planning and running it can take longer than the commit
	err := pooler.WithoutPing(ctx, func(ctx context.Context) error {
		batch := readcommitted.NewBareBatch()
		batch.Queue(l.relay.cfg.Schema.SQL(`
			update {{schema}}.meta set lease_until = clock_timestamp() + $2 * interval '1 ms', lease_holder = $5
			where (select `+readcommitted.Overrides+`) is not null and lease_epoch = $1 and `+l.isKeptSQL()+`
			returning date_part('epoch', clock_timestamp() - now()), lease_until, `+l.sql.columns),
			l.epoch, l.relay.tuning.Lease.Milliseconds(), since.Timeline, since.WAL, l.holder(), since.Lease,
		).QueryRow(func(row pgx.Row) error { return row.Scan(&statementSeconds, &here.Lease, &here.Timeline, &here.WAL) })
		return l.relay.db.Send(ctx, batch)
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return errLeaseLost
	}
	if err != nil {
		return fmt.Errorf("renew the relay's lease: %w", err)
	}
	statement := time.Duration(statementSeconds * float64(time.Second))
	l.renewals.Add(time.Since(asked) - statement)
	l.extend(asked)
	l.position.Store(here)
	l.relay.clock.observe(l.epoch, here.Lease.Add(-l.relay.tuning.Lease), asked, time.Now())
	return nil
}

// isKeptSQL is the condition that the database still has the last renewal: its position $3 and $4, and its end $6.
func (l *lease) isKeptSQL() string {
	return l.sql.follows + ` and (lease_until >= $6) is not false and not ` + identity.UnadoptedSQL
}

// remember keeps the lease of a session that has ended, as evidence for the next one.
func (r *Relay) remember(l *lease) {
	r.formerLease = l
	if !l.unchecked() {
		r.checkedLease = l
	}
}

// unchecked reports whether the session has neither ruled out a loss nor seen NATS store its checkpoint.
func (l *lease) unchecked() bool { return !l.noDataLoss.Load() && !l.positionRecorded.Load() }

// checkpointPosition returns the position to store in NATS. NATS may store it although its reply is lost, and release
// would then restore a lease that looks like a backup's. So while release may do that, the position is provisional: it
// names the previous lease.
func (l *lease) checkpointPosition() (p walPosition, provisional bool) {
	p = *l.position.Load()
	provisional = l.unchecked() && l.previousEnd != nil && l.previousEnd.Before(p.Lease)
	if provisional {
		p.Lease = *l.previousEnd
	}
	return p, provisional
}

// release lets the next relay start at once. If it fails, the lease expires.
//
// The next relay needs the previous lease's state to detect lost transactions, so an unchecked session restores that
// state. For the same reason, neither release nor renew changes the lease in a database that has taken over.
func (l *lease) release() {
	var before *time.Time
	unchecked := l.unchecked()
	if unchecked {
		before = l.previousEnd
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	since := l.position.Load()
	_, err := l.relay.db.Exec(ctx, l.relay.cfg.Schema.SQL(`
		update {{schema}}.meta set lease_holder = case when $2 then lease_holder end, lease_until = $5, relay_asleep = false
		where lease_epoch = $1 and `+l.isKeptSQL()),
		l.epoch, l.inherited && unchecked, since.Timeline, since.WAL, before, since.Lease)
	if err != nil {
		l.relay.log.Debug().Err(err).Msg("cannot release the relay's lease; it will expire")
	}
}

// fenced begins a transaction that checks the lease first. The statements queued after it change nothing if another
// relay or database has taken over. They fail if they wait for a lock for longer than lockTimeout.
func (l *lease) fenced(lockTimeout time.Duration) *pgx.Batch { return l.fencedAfter("", lockTimeout) }

// fencedAfter is fenced with SQL expressions that are evaluated before the check, each followed by a comma. The check
// takes its own snapshot, so it sees what has committed while they waited for a lock.
func (l *lease) fencedAfter(first string, lockTimeout time.Duration) *pgx.Batch {
	since := l.position.Load()
	b := readcommitted.NewBareBatch()
	b.Queue(l.relay.cfg.Schema.SQL(`select `+readcommitted.Overrides+`, `+store.KeepSeq+`, `+first+`{{schema}}.check_lease($1), set_config('lock_timeout', $2, true),
		case when not `+l.sql.follows+` then {{schema}}.check_lease(-1) end`),
		l.epoch, fmt.Sprint(lockTimeout.Milliseconds()), since.Timeline, since.WAL)
	return b
}

// commit runs and commits a batch begun by fenced.
func (l *lease) commit(ctx context.Context, b *pgx.Batch) error {
	return fenceError(l.relay.db.Send(ctx, b))
}

func fenceError(err error) error {
	if store.SQLState(err) == "JM001" { // the SQL function check_lease raises this code if the lease was lost
		return errLeaseLost
	}
	return err
}
