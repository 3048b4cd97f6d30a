package snapshot

import "context"

// used tells which features have stored something. A field that is set stays so.
type used struct{ Scheduled, Sagas, Rules bool }

// usedSQL needs no grant, and takes no lock. An emptied table keeps its count of inserts.
const usedSQL = `
select coalesce(bool_or(relname in ('scheduled', 'topic_scheduled', 'recurring')), false), coalesce(bool_or(relname in ('saga', 'flow')), false)
from pg_class c join pg_namespace n on n.oid = relnamespace
where nspname = $1 and relname in ('scheduled', 'topic_scheduled', 'recurring', 'saga', 'flow')
	and (relpages > 0 or pg_stat_get_tuples_inserted(c.oid) > 0)`

func (c *Cache) readUsed(ctx context.Context, tx sharedTx, snap *Snapshot) error {
	if snap.Used.Scheduled && snap.Used.Sagas {
		return nil
	}
	var now used
	err := tx.QueryRow(ctx, usedSQL, string(c.deps.Schema)).Scan(&now.Scheduled, &now.Sagas)
	snap.Used.Scheduled = snap.Used.Scheduled || now.Scheduled
	snap.Used.Sagas = snap.Used.Sagas || now.Sagas
	return err
}

func (c *Cache) readUsedRules(ctx context.Context, snap *Snapshot) {
	if !snap.Used.Rules && c.deps.Notifier != nil {
		rules, _ := c.deps.Notifier.Rules.List(ctx) // the next refresh tries again
		snap.Used.Rules = len(rules) > 0
	}
}
