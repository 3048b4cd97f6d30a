package saga

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// defaultBarrierRetention is how long a participant keeps a call's key, unless it is configured otherwise.
const defaultBarrierRetention = 4 * DefaultRetention

// replayWarning returns [Detail].ReplayWarning. It cannot know the participants' retention, so it takes the default, or
// the relay's if that is shorter.
func (o Operator) replayWarning(ctx context.Context, tx pgx.Tx, s *Saga) (string, error) {
	if s.Outcome != OutcomeDead && s.Outcome != OutcomeAborting {
		return "", nil
	}
	var now time.Time
	var stored []byte
	const selectNotes = `select now(), result::text from {{schema}}.saga where id = $1::uuid`
	err := tx.QueryRow(ctx, o.Schema.SQL(selectNotes), s.ID).Scan(&now, &stored)
	if err != nil {
		return "", fmt.Errorf("saga: read a saga's age: %w", explainSchema(err))
	}
	var notes relayNotes
	_ = decode(stored, &notes) // most sagas have none
	retention := cmp.Or(notes.BarrierRetention, defaultBarrierRetention)
	if now.Sub(s.CreatedAt) < retention {
		return "", nil
	}
	return fmt.Sprintf("The saga is older than the barrier's retention of %s. A participant that has purged its key answers an undo with success, "+
		"but undoes nothing. Check each step in the called system.", inDays(retention)), nil
}

func inDays(d time.Duration) string {
	const day = 24 * time.Hour
	if d < 2*day {
		return d.String()
	}
	return fmt.Sprintf("%d days", d/day)
}
