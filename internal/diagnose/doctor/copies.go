package doctor

import (
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"jetmesh/internal/diagnose/subhealth"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
)

// adviseOnCopies corrects the advice on events that wait for a router or a tap. A router has no service, and skipping
// a tap's copies does not end the copying.
func (e *examination) adviseOnCopies(ctx context.Context, findings []Finding) {
	if !slices.ContainsFunc(findings, func(f Finding) bool { return f.Check == checkWaitingConsumers.name && f.Level != OK }) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()
	all, _ := engine.Of(e.m).Registry.Taps(ctx) // other checks report that NATS does not answer
	for i := range findings {
		switch f := &findings[i]; {
		case f.Check != checkWaitingConsumers.name:
		case subhealth.IsRouterConsumer(f.Subject):
			f.Found = strings.Replace(f.Found, "the subscriber", "the router of webhooks", 1)
			f.Advice = "run `jetmesh serve` with the role webhook"
		case len(all[f.Subject].Types) > 0:
			name := f.Subject // `subs rm` takes the consumer if NATS has lost the durable
			if j := slices.IndexFunc(e.subscriptions, func(s meshtype.SubscriptionState) bool { return s.Exists() && slices.Contains(s.Consumers, f.Subject) }); j >= 0 {
				name = e.subscriptions[j].Name
			}
			f.Advice = "start the service of this tap; if it no longer exists, run `jetmesh subs rm " + name + "`"
		}
	}
}

// missingCopyGrantsSQL finds the roles that may purge the outbox, as a relay does, and the grants that they lack for
// copying.
const missingCopyGrantsSQL = `
select grantee::regrole::text, string_agg(distinct privilege || ' on ' || name, ', ')
from pg_class, aclexplode(coalesce(relacl, acldefault('r', relowner))),
	(values ('tap', 'select insert update delete'), ('outbox', 'insert'), ('topic_event', 'select')) t (name, needed), unnest(string_to_array(needed, ' ')) privilege
where oid = ($1::text || '.outbox')::regclass and privilege_type = 'DELETE' and grantee <> 0 and not has_table_privilege(grantee, $1::text || '.' || name, privilege)
group by grantee order by 1`

// checkCopyGrants reports a relay that lacks a grant for the copies of taps and routers, if the mesh has any.
var checkCopyGrants = check{"postgres.grants", func(ctx context.Context, e *examination) (findings []Finding, err error) {
	err = e.read(ctx, func(tx pgx.Tx) error {
		var role, grants string
		rows, _ := tx.Query(ctx, missingCopyGrantsSQL, e.Schema.SQL("{{schema}}")) // ForEachRow returns the error
		_, err := pgx.ForEachRow(rows, []any{&role, &grants}, func() error {
			f := ok("this user lacks %s, so as a relay it gives taps and webhook endpoints no events", grants).fact("grants", grants).
				level(Warning, "if that is the relay's user, give it what `jetmesh migrate grants` prints")
			f.Subject = role
			findings = append(findings, f)
			return nil
		})
		return err
	})
	if err != nil || len(findings) == 0 {
		return nil, err
	}
	all, err := engine.Of(e.m).Registry.Taps(ctx)
	for _, t := range all {
		if len(t.Types) > 0 {
			return findings, nil
		}
	}
	return nil, err
}}
