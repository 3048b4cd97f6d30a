package outboxtest

import (
	"encoding/json"
	"time"

	"github.com/jackc/pgx/v5"
)

// selectUntil matches text, because the operators of json fail on some flows.
const selectUntil = `select id::text, definition, progress::text from {{schema}}.flow where progress::text like '%"until"%'`

// A flowStep is a step of one flow, or with a definition's name, of all its flows.
type flowStep struct{ flow, step string }

// logLateDeadlines logs the steps that have taken a deadline from Until after time was advanced. It cannot correct them:
// a date from before Advance is late, but one computed from time.Now afterwards is right.
func (e *Env) logLateDeadlines() {
	e.tb.Helper()
	var id, definition, text string
	var late []flowStep
	rows, _ := e.Pool.Query(e.tb.Context(), e.Schema.SQL(selectUntil)) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, []any{&id, &definition, &text}, func() error {
		var progress struct {
			Steps []struct {
				Name  string
				Until time.Time
			}
		}
		err := json.Unmarshal([]byte(text), &progress)
		for _, s := range progress.Steps {
			own, all := flowStep{id, s.Name}, flowStep{definition, s.Name}
			if s.Until.IsZero() || e.seenUntil[own] || e.seenUntil[all] {
				continue
			}
			e.seenUntil[own] = true
			if e.advancedMicros > 0 {
				e.seenUntil[all] = true
				late = append(late, all)
			}
		}
		return err
	})
	e.check("read the flows' deadlines", err)
	advanced := (time.Duration(e.advancedMicros) * time.Microsecond).Round(time.Minute)
	for _, s := range late {
		e.tb.Logf("outboxtest: step %s of flow %s took its deadline from Until after Advance, which moves no dates: "+
			"a date from before comes up to %s late, so advance that much further", s.step, s.flow, advanced)
	}
}
