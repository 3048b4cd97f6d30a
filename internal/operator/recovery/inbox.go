package recovery

import (
	"context"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine/marks"
)

// selectNewerNote tells whether a reader has handled another outbox's event in the last $3 seconds.
const selectNewerNote = `
select exists (
	select from {{schema}}.inbox i where subscription = $1 and consumer = $2 and handled_at > now() - $3::float8 * interval '1 s'
		and (select true from {{schema}}.outbox o where o.id = substring(i.event_id from '^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$')::uuid) is null)`

// selectInboxAge returns the age of the oldest note in seconds, or null if no relay can have purged a note.
const selectInboxAge = `
select case when exists (select from {{schema}}.meta where stream_created is not null)
	then coalesce(extract(epoch from now() - (select min(handled_at) from {{schema}}.inbox)), 0)::float8 end`

// readInbox reads what only the inbox can tell about the losses that need approval. It changes all.
func (s *survey) readInbox(ctx context.Context, all marks.Losses, opts Options) error {
	all.Add(s.found)
	losses := s.unapproved(&all)
	s.overtaking = map[string]bool{}
	for _, l := range losses {
		if l.Counter == 0 || !s.isOrdered(l) {
			continue
		}
		// A process that is killed at once has told NATS nothing of its work.
		var newer bool
		args := []any{l.Subscription, l.NoteConsumer(), s.op.Mesh.Now().Sub(l.Until).Seconds()}
		if err := s.keeper.DB.QueryRow(ctx, selectNewerNote, args, &newer); err != nil {
			return fmt.Errorf("read the inbox: %w", err)
		}
		s.overtaking[l.Key()] = newer
	}
	if len(losses) == 0 {
		return nil
	}
	return s.checkInboxReaches(ctx, losses, opts)
}

// checkInboxReaches warns if the inbox may have purged the notes of events that the repair sends again.
func (s *survey) checkInboxReaches(ctx context.Context, losses []*marks.Loss, opts Options) error {
	var age *float64
	if err := s.keeper.DB.QueryRow(ctx, selectInboxAge, nil, &age); err != nil {
		return fmt.Errorf("read the inbox: %w", err)
	}
	if age == nil {
		return nil
	}
	oldest := s.op.Mesh.Now().Add(-time.Duration(*age * float64(time.Second)))
	// An earlier doubt makes a period begin before the backup, as --since can.
	beginsEarlier := func(l *marks.Loss) bool { return oldest.After(l.Since.Add(marks.Margin)) && oldest.Before(l.Until) }
	const risk = "If the inbox has purged older notes, the repair applies their events twice."
	switch {
	case !opts.Since.IsZero() && oldest.After(opts.Since):
		s.warn(fmt.Sprintf("--since is before the inbox's oldest note, of %s. %s Give the time of the backup, and no earlier one.", stamp(oldest), risk))
	case slices.ContainsFunc(losses, beginsEarlier):
		s.warn(fmt.Sprintf("The repair begins before the inbox's oldest note, of %s. %s To avoid that, give --accept, and then --since with the time of the backup.", stamp(oldest), risk))
	}
	return nil
}
