package relay

import (
	"context"
	"fmt"
	"hash/maphash"
	"math"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/pg/readcommitted"
)

// lagRoom divides a fair owner's MaxLag among its tenants. One tenant's hanging calls would otherwise use up the
// limit for all.
//
// A tenant waits while it has as many unacked messages as the owner has room left. So one tenant gets half of the limit,
// and n tenants leave 1/(n+1) of it to the others. The zero value lets every tenant pass.
type lagRoom struct {
	free      int               // messages that the owner may still get
	unacked   map[tenantKey]int // an upper estimate: the latest count, and the rows sent since
	nextCount time.Time
}

// A tenantKey stands for one tenant of one consumer. It is 0 for a row that takes no turns.
type tenantKey uint64

func keyOf(consumer, tenant string) tenantKey {
	return tenantKey(maphash.Comparable(hashSeed, [2]string{consumer, clipTenant(tenant)}))
}

func (r *lagRoom) excludes(tenant tenantKey) bool {
	return r.unacked != nil && r.unacked[tenant] >= r.free
}

func (r *lagRoom) add(tenant tenantKey) {
	if r.unacked != nil {
		r.unacked[tenant]++
		r.free--
	}
}

// updateLagRoom follows a look at the owner. It counts nothing below a quarter of the limit, where no tenant must wait.
func (f *fairness) updateLagRoom(ctx context.Context, l *lane, p pacer, owner meshtype.Durable) {
	if owner.Name == "" { // NATS has not answered
		return
	}
	lag, limit := int(owner.Lag()), f.routes.currentLagLimit()
	f.mu.Lock()
	spacious := p.isRouter() || 4*lag < limit
	if spacious {
		l.lag = lagRoom{}
	}
	l.lag.free = limit - lag
	due := !spacious && !time.Now().Before(l.lag.nextCount)
	f.mu.Unlock()
	if !due {
		return
	}

	began := time.Now()
	unacked, err := f.countUnacked(ctx, l.consumer, p.fairBy)
	f.mu.Lock()
	defer f.mu.Unlock()
	l.lag.nextCount = time.Now().Add(max(time.Second, 20*time.Since(began)))
	if err != nil {
		f.log.Debug().Err(err).Msg("cannot count the unacked events of each tenant")
		return
	}
	l.lag.unacked = unacked
}

// countSentRows counts the rows of consumer $1 that are in the stream and unsettled, by their header $2. The conditions
// are row comparisons, so that only the indexes that begin with these columns can serve them.
const countSentRows = `
select coalesce(o.headers ->> $2::text, (select value from jsonb_each_text(o.headers) where lower(key) = lower($2) limit 1), ''), count(*)
from (
	select o.headers from unnest(array['dispatching', 'failed']) t (status), lateral (
		select * from {{schema}}.outbox o
		where o.tracked_status = t.status and (o.consumer, o.seq) > ($1::text, 0) and o.consumer <= $1::text
		order by o.consumer, o.seq offset 0) o
	where o.status = 'dispatching' or o.next_retry_at is not null
	union all
	select o.headers from (
		select * from {{schema}}.outbox o
		where (o.consumer, o.seq) >= ($1::text, (select relay_low from {{schema}}.meta)) and o.consumer <= $1::text
		order by o.consumer, o.seq offset 0) o
	where o.tracked_status is null and o.status = 'dispatching'
) o group by 1`

// countUnacked reads the rows in flight before the table, so that a row which is marked meanwhile is not missed.
func (f *fairness) countUnacked(ctx context.Context, consumer, fairBy string) (map[tenantKey]int, error) {
	unacked := f.publisher.inFlightByTenant()
	batch := readcommitted.NewBatch()
	batch.Queue(forceIndexScans)
	batch.Queue(f.cfg.Schema.SQL(countSentRows), consumer, fairBy).Query(func(rows pgx.Rows) error {
		var tenant string
		var n int
		_, err := pgx.ForEachRow(rows, []any{&tenant, &n}, func() error {
			unacked[keyOf(consumer, tenant)] += n
			return nil
		})
		return err
	})
	if err := f.db.Send(ctx, batch); err != nil {
		return nil, fmt.Errorf("count sent rows: %w", err)
	}
	return unacked, nil
}

func (p *publisher) inFlightByTenant() map[tenantKey]int {
	p.mu.Lock()
	defer p.mu.Unlock()
	counts := map[tenantKey]int{}
	for _, row := range p.byID {
		counts[row.tenant]++
	}
	return counts
}

func (t *routes) currentLagLimit() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return int(min(t.lagLimit(), math.MaxInt32))
}
