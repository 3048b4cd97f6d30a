package doctor

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/text/quantity"
	"jetmesh/internal/upkeep"
)

// countOnceTransactions counts the transactional handlers that are running: each has written its note, and has not committed.
const countOnceTransactions = `select count(*) from pg_locks where locktype = 'relation' and mode = 'RowExclusiveLock' and relation = to_regclass($1)
	and database = (select oid from pg_database where datname = current_database())`

// nameStarvedRelay rewrites the finding that would call a relay killed, if it is more likely waiting in a connection
// pooler behind the handlers of its own process. Such a relay reports nothing, so the signs are indirect.
func (e *examination) nameStarvedRelay(ctx context.Context, findings []Finding) {
	if e.lease.Holder == "" || e.lease.Held() || slices.ContainsFunc(findings, endsLease.isDoneBy) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()
	processes, _ := upkeep.Processes(ctx, e.m) // other checks report the error
	i := slices.IndexFunc(processes, func(p roster.Process) bool { return sameProcess(p.Instance, e.lease.Holder) })
	if i < 0 {
		return
	}
	var running int
	_ = e.read(ctx, func(tx pgx.Tx) error {
		return tx.QueryRow(ctx, countOnceTransactions, string(e.Schema)+".inbox").Scan(&running)
	})
	// A killed process stays listed for minutes, so the entry alone proves nothing.
	p := processes[i]
	reportsStarvation := len(p.Starved) > 0 && e.m.Now().Sub(p.SeenAt) <= roster.HungReportTTL
	outlivedLease := p.SeenAt.After(e.leaseEnd)
	if running == 0 && !reportsStarvation && !outlivedLease {
		return
	}
	// The running handlers may be those of another process.
	mayBeKilled := len(processes) > 1 && !reportsStarvation && !outlivedLease
	const remedy = "raise the connection pooler's pool size above the handlers' Concurrency"
	for i, f := range findings {
		if f.Check == checkLease.name && mayBeKilled {
			findings[i].Advice += "; if its process still runs, the relay is starved of database connections: " + remedy
		} else if f.Check == checkLease.name {
			f.Found = fmt.Sprintf("the relay %s is probably starved of database connections: it does no work, and its process also runs handlers; %s a connection",
				e.lease.Holder, quantity.Phrase(running, "transactional handler holds", "transactional handlers hold"))
			findings[i] = f.fact("starved", true).level(Error, remedy)
		}
	}
}

// sameProcess reports whether two instances belong to one process. A service's relay and handlers each have an instance,
// by default host-pid-random.
func sameProcess(a, b string) bool {
	process := defaultInstance.FindStringSubmatch(a)
	return a == b || process != nil && defaultInstance.MatchString(b) && strings.HasPrefix(b, process[1])
}

var defaultInstance = regexp.MustCompile(`^(.+-\d+-)[0-9a-f]{4}$`)
