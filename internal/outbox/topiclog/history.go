package topiclog

import (
	"context"
	"errors"
	"fmt"
)

// IsPassed is the SQL condition that the copy of event e for subscriber s has been made, if it was wanted.
const IsPassed = `(e.position <= s.place and (e.position > s.withheld_after and e.position <= s.copied_after) is not true)`

// selectMisorders reports whether an event of type $2 since time $3 precedes one of its aggregate that is already copied
// for consumer $1.
const selectMisorders = `
select exists (select from {{schema}}.topic_subscriber where consumer = $1 and event_type <> $2 and not removed and place > 0) and exists (
	select from (
		select aggregate_type, aggregate_id, min(seq) as seq from {{schema}}.topic_event
		where event_type = $2 and position is not null and numbered_at >= $3 group by aggregate_type, aggregate_id) h
	where (
		select true from {{schema}}.topic_event e where e.aggregate_id = any(array[h.aggregate_id]) and e.seq > h.seq and (
			select e.aggregate_type = h.aggregate_type and e.event_type <> $2 and not s.removed and e.position <= s.place and ` + isWanted + `
			from {{schema}}.topic_subscriber s where s.consumer = $1 and s.event_type = e.event_type)
		order by e.aggregate_id, e.seq limit 1))`

// findMisordered sets Withholds for the added types whose history would arrive after newer events. It takes no lock, since a
// long history takes a while.
func (l *Log) findMisordered(ctx context.Context, changes []change) error {
	for i := range changes {
		c := &changes[i]
		if !c.inOrder {
			continue
		}
		batch := beginRead()
		l.queue(batch, selectMisorders, []any{c.Consumer, c.Type, c.Start}, []any{&c.Withholds}, nil)
		if err := l.send(ctx, batch); errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			c.Withholds = true // or no other change would ever be stored
		} else if err != nil {
			return fmt.Errorf("look at the history of %s for %s: %w", c.Type, c.Consumer, err)
		}
		if c.Withholds {
			l.Logger.Error().Str("consumer", c.Consumer).Str("type", c.Type).
				Msg("withholding a new type's history, which would follow newer events: run `jetmesh doctor`")
		}
	}
	return nil
}

// withholdHistories moves the places of the changes in $1 that ask for it to their type's head.
const withholdHistories = `
update {{schema}}.topic_subscriber s set withheld_after = s.place, (place, copied_after, withheld_until) = (
	select last_position, last_position, last_at + interval '1 microsecond' from {{schema}}.topic t where t.event_type = s.event_type)
from json_to_recordset($1::text::json) c (consumer text, event_type text, withholds boolean)
where c.withholds and (s.consumer, s.event_type) = (c.consumer, c.event_type)`
