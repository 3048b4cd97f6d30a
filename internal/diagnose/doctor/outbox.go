package doctor

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/operator"
	"jetmesh/internal/text/quantity"
)

// checkLease reports whether a relay holds the lease. It reads the single row of table meta.
var checkLease = check{"relay.lease", func(ctx context.Context, e *examination) ([]Finding, error) {
	var st operator.State
	err := e.read(ctx, func(tx pgx.Tx) (err error) {
		if st, err = operator.Schema(e.Schema).State(ctx, tx); err == nil {
			e.sources, err = operator.Schema(e.Schema).Sources(ctx, tx)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	l := st.Lease
	e.lease = l
	e.leaseEnd = time.Now().Add(l.Left)
	held := l.Held() && !l.Void()
	f := ok("held by %s, epoch %d", l.Holder, l.Epoch).fact("held", held).fact("holder", l.Holder).fact("epoch", l.Epoch).
		fact("leftSeconds", seconds(l.Left)).fact("source", st.Source)
	switch {
	case held:
	case l.Epoch == 0:
		f.Found = "no relay has run on this outbox yet"
	case l.Holder == "":
		f.Found = fmt.Sprintf("no active relay: the last relay released its lease, as at a shutdown, epoch %d", l.Epoch)
	case l.Void():
		f.Found = fmt.Sprintf("no active relay: the lease of %s ends %s from now and is void; a clock was probably set back", l.Holder, formatAge(l.Left))
	default:
		f.Found = fmt.Sprintf("no active relay: the lease of %s, epoch %d, expired %s ago: the relay was killed, or gets no connection to Postgres", l.Holder, l.Epoch, formatAge(-l.Left))
	}
	if !held {
		f = f.level(Error, "run `jetmesh serve`: committed events are not sent without a relay")
	}
	findings := []Finding{f}
	if f, copied := copyFinding(st, e.sources); copied {
		findings = append(findings, f)
	}
	return findings, nil
}}

// nameReplacement corrects the findings of a database that an adopted copy has replaced, since relays refuse it.
func (e *examination) nameReplacement(ctx context.Context, findings []Finding) {
	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()
	err := operator.Operator{DB: e.db, Mesh: e.m, Schema: operator.Schema(e.Schema)}.RefuseReplaced(ctx)
	if !errors.Is(err, operator.ErrReplaced) { // other checks report a server that fails
		return
	}
	for i, f := range findings {
		if f.Check == checkLease.name {
			f.Found = "an adopted copy has replaced this database, so relays refuse it"
			findings[i] = f.level(Error, "use the copy's URL, and stop the services that still write here; to go back, stop the copy's relay and run `jetmesh outbox adopt` here").
				fact("replaced", true)
		} else if f.Level != OK && symptoms[f.Check] == delaysEvents {
			findings[i].cause = checkLease.name
		}
	}
}

// copyFinding returns a finding if the outbox is a copy of another outbox. The finding persists until the copy's relay
// runs or an operator adopts the copy.
func copyFinding(st operator.State, is operator.Sources) (Finding, bool) {
	const beware = "if both databases are in use, the copy's unsettled events are sent too, under the same keys; the relay gives the copy a new source id"
	var f Finding
	switch {
	case st.Copied && len(is.Original) > 0:
		f = ok("this database is a copy: its outbox was created in another database, and had a relay there").
			level(Warning, "if the original is gone, as after pg_upgrade, run `jetmesh outbox adopt` before you start a relay; for a clone, `jetmesh outbox detach`. Until then relays refuse it")
	case st.Copied:
		f = ok("this database is a copy: its outbox was created in another database").level(Warning, beware)
	case len(is.Original) > 0:
		f = ok("this outbox began as a copy of %s; if the original is gone, run `jetmesh outbox adopt`", is.Original[len(is.Original)-1])
	default:
		return Finding{}, false
	}
	f.Check = "outbox.copied"
	return f.fact("original", is.Original), true
}

// checkBacklog reports old unpublished and unsettled events. While a relay is active it reads about 20,000 rows, and it
// counts at most 100,000 of each kind using indexes; see outbox.Schema.Backlog.
var checkBacklog = check{"outbox.backlog", func(ctx context.Context, e *examination) ([]Finding, error) {
	b, err := operator.Schema(e.Schema).Backlog(ctx, e.db)
	if err != nil {
		return nil, err
	}
	e.waitedForRelay = b.OldestUnpublished()
	e.waitedForOutcome = b.OldestSent()
	about := ""
	if b.Estimated {
		about = "about "
	}
	unpublished := e.backlogFinding("outbox.unpublished", about, b.Pending, b.OldestPending, e.Unpublished,
		"check that a relay is active and that subscribers keep up: see relay.lease, outbox.waiting and subscription.lag")
	unsettled := e.backlogFinding("outbox.unsettled", "", 0, b.OldestUnsettled, e.Unsettled,
		"check whether the event's handler is stuck or not running; see subscription.lag")
	if b.OldestUnsettled > 0 {
		unsettled.Found = "the oldest for " + formatAge(b.OldestUnsettled)
	}
	delete(unsettled.Facts, "count")
	return []Finding{unpublished, unsettled}, nil
}}

func (e *examination) backlogFinding(name, about string, n int64, oldest, bound time.Duration, advice string) Finding {
	f := ok("none").fact("count", n).fact("oldestAgeSeconds", seconds(oldest))
	f.Check = name
	if n > 0 {
		f.Found = fmt.Sprintf("%s%d, the oldest for %s", about, n, formatAge(oldest))
	}
	switch {
	case oldest > 10*bound:
		f = f.level(Error, "%s", advice)
	case oldest > bound:
		f = f.level(Warning, "%s", advice)
	}
	return f
}

// checkFailedEvents reports retrying and exhausted events. It counts at most 100,000 rows using an index.
var checkFailedEvents = check{"outbox.failed", func(ctx context.Context, e *examination) ([]Finding, error) {
	var retrying, exhausted int64
	err := e.read(ctx, func(tx pgx.Tx) (err error) {
		retrying, exhausted, err = operator.Schema(e.Schema).Failed(ctx, tx)
		return err
	})
	if err != nil {
		return nil, err
	}
	f := ok("%d exhausted, %d retrying", exhausted, retrying).fact("exhausted", exhausted).fact("retrying", retrying)
	if exhausted > 0 {
		f = f.level(Warning, "fix the cause, then replay or skip the events: they are kept until then")
	}
	return []Finding{f}, nil
}}

// checkWaitingConsumers reports consumers whose events wait for an owner. It uses a skip scan over an index, so it
// stays cheap.
var checkWaitingConsumers = check{"outbox.waiting", func(ctx context.Context, e *examination) ([]Finding, error) {
	var list []operator.WaitingConsumer
	err := e.readInIndexOrder(ctx, func(tx pgx.Tx) (err error) {
		list, err = operator.Schema(e.Schema).WaitingConsumers(ctx, tx)
		return err
	})
	if err != nil {
		return nil, err
	}
	if len(list) == 0 {
		return []Finding{ok("no events wait for a subscriber")}, nil
	}
	var findings []Finding
	for _, c := range list {
		f := ok("%s waiting, the oldest for %s: the subscriber does not run, or it lags", quantity.Phrase(c.Rows, "event is", "events are"), formatAge(c.Oldest)).
			level(Warning, "start the service of subscriber %s; if it no longer exists, skip the events", c.Consumer).
			fact("rows", c.Rows).fact("oldestAgeSeconds", seconds(c.Oldest))
		f.Subject = c.Consumer
		findings = append(findings, f)
	}
	return findings, nil
}}

const (
	maxDeadRows     = 100_000 // warn only if a table has more dead rows than this
	maxDeadFraction = 0.5     // warn only if dead rows also exceed this fraction of live rows
)

// checkTable reports the outbox table's size and bloat. It reads only file sizes and statistics, no rows.
var checkTable = check{"outbox.table", func(ctx context.Context, e *examination) ([]Finding, error) {
	const query = `select pg_total_relation_size(c.oid), pg_indexes_size(c.oid), greatest(s.n_live_tup, 0), greatest(s.n_dead_tup, 0),
			greatest(s.last_autovacuum, s.last_vacuum), clock_timestamp()
		from pg_class c join pg_namespace n on n.oid = c.relnamespace join pg_stat_all_tables s on s.relid = c.oid
		where n.nspname = $1 and c.relname = 'outbox'`
	var total, indexes, live, dead int64
	var vacuumed *time.Time
	var now time.Time
	err := e.read(ctx, func(tx pgx.Tx) error {
		return tx.QueryRow(ctx, query, string(e.Schema)).Scan(&total, &indexes, &live, &dead, &vacuumed, &now)
	})
	if err != nil {
		return nil, err
	}
	when := "it was never vacuumed"
	if vacuumed != nil {
		when = fmt.Sprintf("vacuumed %s ago", formatAge(now.Sub(*vacuumed)))
	}
	f := ok("%s, %s of it indexes; about %s, %d dead, %s. Postgres does not report free disk space", formatBytes(total), formatBytes(indexes), quantity.Of(live, "row"), dead, when).
		fact("bytes", total).fact("indexBytes", indexes).fact("liveRows", live).fact("deadRows", dead)
	if dead > maxDeadRows && float64(dead) > maxDeadFraction*float64(live) {
		f = f.level(Warning, "autovacuum is not keeping up, or is held back: see postgres.oldest_transaction, then `vacuum %s.outbox`", strings.ToLower(string(e.Schema)))
	}
	return []Finding{f}, nil
}}
