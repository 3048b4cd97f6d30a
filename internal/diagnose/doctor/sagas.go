package doctor

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/saga"
)

// sagaOverdueAfter is how long a saga may be due, or fail to be undone, before doctor warns. It is the longest wait under
// a healthy relay (the lease of a dead relay), plus a margin.
const sagaOverdueAfter = 5 * time.Minute

// sagasSQL reads at most 100,000 dead and open sagas through partial indexes. It finds the saga that has been due
// longest, and the first that a relay has failed to undo. Each pass moves due_at, so that one is seldom due for long.
const sagasSQL = `
select (select count(*) from (select from {{schema}}.saga where outcome <> 'committed' and outcome = 'dead' limit 100000) d),
	(select count(*) from (select from {{schema}}.saga where outcome in ('running', 'aborting') limit 100000) o),
	coalesce(due.id::text, ''), coalesce(due.name, ''), coalesce(extract(epoch from now() - due.due_at), 0)::float8,
	coalesce(failing.id::text, ''), coalesce(failing.name, ''), coalesce(failing.code, ''), coalesce(extract(epoch from now() - failing.created_at), 0)::float8
from (select) one
left join (
	select id, name, due_at from {{schema}}.saga where outcome in ('running', 'aborting') and due_at < now() order by due_at limit 1
) due on true
left join (
	select h.id, h.name, h.created_at, s.code from (
		select outcome, id, name, attempts, created_at from {{schema}}.saga
		where outcome <> 'committed' and outcome between 'aborting' and 'aborting' order by outcome, id limit 100000
	) h, lateral (
		select code from {{schema}}.saga_step where saga_id = h.id and state in ('FAILED', 'COMPENSATING') and error is not null order by seq desc limit 1
	) s
	where h.attempts > 0 and h.created_at < now() - make_interval(secs => $1) order by h.outcome, h.id limit 1
) failing on true`

// checkSagas reports dead and overdue sagas.
var checkSagas = check{"sagas", func(ctx context.Context, e *examination) ([]Finding, error) {
	var dead, open int64
	var due, failing struct {
		id, name, code string
		seconds        float64
	}
	err := e.read(ctx, func(tx pgx.Tx) error {
		return tx.QueryRow(ctx, e.Schema.SQL(sagasSQL), sagaOverdueAfter.Seconds()).
			Scan(&dead, &open, &due.id, &due.name, &due.seconds, &failing.id, &failing.name, &failing.code, &failing.seconds)
	})
	if err != nil {
		return nil, err
	}
	waits := time.Duration(due.seconds * float64(time.Second))
	f := ok("%d in progress, %d dead", open, dead).fact("open", open).fact("dead", dead).fact("overdueSeconds", seconds(waits))
	switch {
	case waits > sagaOverdueAfter:
		f.Found += fmt.Sprintf("; one has waited for a relay for %s: %s %s", formatAge(waits), due.name, due.id)
		f = f.level(Warning, "run the saga.Relay (Executor.Run) of the service that started the saga; if that service is gone, `jetmesh serve --roles saga` marks it dead").
			fact("sagaId", due.id).stopsWork()
	case failing.id != "":
		age := time.Duration(failing.seconds * float64(time.Second))
		f.Found += fmt.Sprintf("; %s %s began %s ago, and relays fail to undo its step %s", failing.name, failing.id, formatAge(age), failing.code)
		f = f.warn(func(flag string) string {
			return "see `jetmesh sagas show " + failing.id + flag + "`: fix the failing compensation, or after \"no handler\" run the service that has the action, under its former Service name"
		}).fact("sagaId", failing.id).stopsWork()
	case dead > 0:
		f = f.warn(func(flag string) string {
			return "see `jetmesh sagas ls --outcome dead" + flag + "`: fix the failing compensation and replay the sagas, or undo the steps by hand and skip them"
		})
	}
	return []Finding{f}, nil
}}

// excuseDeadSagaEvents takes back the outbox's warnings about the events of dead sagas, if nobody handles them. That is
// optional, and the check sagas reports the sagas themselves.
func (e *examination) excuseDeadSagaEvents(findings []Finding) {
	waits := func(f Finding) bool { return f.Check == checkWaitingConsumers.name && f.Level != OK }
	i := slices.IndexFunc(findings, func(f Finding) bool { return waits(f) && f.Subject == saga.DefaultDeadConsumer })
	owned := slices.ContainsFunc(e.subscriptions, func(s meshtype.SubscriptionState) bool {
		return s.Durable != nil && slices.Contains(s.Consumers, saga.DefaultDeadConsumer)
	})
	if i < 0 || owned {
		return
	}
	findings[i].excuse()
	findings[i].Found = "events about dead sagas wait for a subscriber, which is optional: skip them once the sagas are repaired"
	if slices.ContainsFunc(findings, waits) {
		return
	}
	for i := range findings {
		f := &findings[i]
		if f.Check == "outbox.unpublished" && e.waitedForRelay <= e.Unpublished || f.Check == "outbox.unsettled" && max(e.waitedForRelay, e.waitedForOutcome) <= e.Unsettled {
			f.excuse()
		}
	}
}
