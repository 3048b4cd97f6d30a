package outbox

import (
	"context"
	"fmt"
	"strings"

	"jetmesh/internal/text/setting"
)

// selectNotesLeftBehind leaves out second notes, which the trigger second_note may refuse to copy.
const selectNotesLeftBehind = `
select exists (select from {{schema}}.inbox where subscription = $1), exists (
	select from {{schema}}.inbox f where f.subscription = any($3) and f.consumer = $2 and f.key not like '_%#%' and not exists (
		select from {{schema}}.inbox i where (i.subscription, i.consumer, i.event_type, i.key) = ($1, f.consumer, f.event_type, f.key)))`

// copyNotesByHand is the statement that an error advises.
const copyNotesByHand = `insert into {{schema}}.inbox (subscription, consumer, event_type, key, event_id, handled_at, aggregate) ` +
	`select '%s', consumer, event_type, key, event_id, handled_at, aggregate from {{schema}}.inbox ` +
	`where subscription in ('%s') and consumer = '%s' order by key on conflict do nothing`

// requireMovedNotes returns an error if the inbox has notes only under a subscription's former names, as a backup from
// before the move has. Their events would have a second effect. Unless the caller has named the inbox, it must have a
// note of the subscription, since the handlers may use another.
func (d Database) requireMovedNotes(ctx context.Context, subscription, consumer string, former []string, named bool) error {
	if err := d.require(ctx, "inbox", "select"); err != nil {
		return err
	}
	var noted, leftBehind bool
	if err := d.db().QueryRow(ctx, d.Schema.SQL(selectNotesLeftBehind), subscription, consumer, former).Scan(&noted, &leftBehind); err != nil {
		return fmt.Errorf("outbox: read the inbox in %s: %w", d.name(), err)
	}
	switch {
	case !noted && !named:
		return refuseMove("%s has taken over from %s within the span, and has no inbox note in %s: nothing was sent; "+
			"name the database of its transactional handlers by %s, or this database if it has none",
			subscription, strings.Join(former, ", "), d.name(), setting.Name("RefillOptions.Inbox", "--inbox-url"))
	case leftBehind:
		return refuseMove("%s has inbox notes of %s that %s lacks, so their events would have a second effect: nothing was sent; first run there `%s`",
			d.name(), strings.Join(former, ", "), subscription, fmt.Sprintf(d.Schema.SQL(copyNotesByHand), subscription, strings.Join(former, "', '"), consumer))
	}
	return nil
}
