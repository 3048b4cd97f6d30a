package marks

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"jetmesh/internal/engine/action"
)

// An Effect is a handler's commit that no raise has covered yet. Its times are by the mesh's clock.
type Effect struct {
	NoteKey
	Source       string
	Began, Ended time.Time
	Found        bool // an earlier run has committed, and the times are those of the run that found its note

	missing bool
}

// A NoteKey identifies one of a reader's inbox notes.
type NoteKey struct {
	Type string `json:"type"`
	Key  string `json:"key"`
}

// A Note is an inbox note, as the SQL function read_notes returns it.
type Note struct {
	EventID string
	Digest  *action.Digest // nil without a key, and in notes that have no checksums
}

const notesPerRead = 5000

// ReadNotes returns a note for each key, or nil in its place.
func ReadNotes(ctx context.Context, db Database, subscription, consumer string, keys []NoteKey) (notes []*Note, err error) {
	for part := range slices.Chunk(keys, notesPerRead) {
		wanted, _ := json.Marshal(part) // strings always encode
		var text string
		if err := db.QueryRow(ctx, `select {{schema}}.read_notes($1, $2, $3::text::json)::text`, []any{subscription, consumer, string(wanted)}, &text); err != nil {
			return nil, fmt.Errorf("read inbox notes: %w", err)
		}
		var found []*Note
		if err := json.Unmarshal([]byte(text), &found); err != nil {
			return nil, fmt.Errorf("decode inbox notes: %w", err)
		}
		notes = append(notes, found...)
	}
	return notes, nil
}

// missingWork is the unmarked work whose notes the database lacks.
type missingWork struct {
	work         []Work // First has no sequences
	since, until time.Time
}

func (m *missingWork) period() *Period {
	if len(m.work) == 0 {
		return nil
	}
	return &Period{Since: m.since, Until: m.until}
}

// findMissing looks for the notes of the effects that only a repair would bring back. It flags the missing ones in work.
func (k *Keeper) findMissing(ctx context.Context, c *comparison, work []Work) (m missingWork, err error) {
	for _, w := range work {
		var effects []*Effect
		var keys []NoteKey
		for i := range w.Effects {
			if e := &w.Effects[i]; c.needsRepair(&w.Reader, e.Source) {
				effects = append(effects, e)
				keys = append(keys, e.NoteKey)
			}
		}
		notes, err := ReadNotes(ctx, k.DB, w.Subscription, w.NoteConsumer(), keys)
		if err != nil {
			return m, err
		}
		lost := Work{Reader: w.Reader, First: map[string]uint64{}, Keyless: w.Keyless}
		for i, e := range effects {
			e.missing = notes[i] == nil
			if e.missing {
				lost.First[e.Source] = 0
				m.include(e)
			}
		}
		if len(lost.First) > 0 {
			m.work = append(m.work, lost)
		}
	}
	return m, nil
}

func (m *missingWork) include(e *Effect) {
	if m.since.IsZero() || e.Began.Before(m.since) {
		m.since = e.Began
	}
	if e.Ended.After(m.until) {
		m.until = e.Ended
	}
}

// lossesOfMissing treats missing work as if it had had a raise, which the database has lost. It returns no loss if another
// process has stored the same one.
func (k *Keeper) lossesOfMissing(ctx context.Context, c *comparison, m missingWork, now time.Time) ([]*Loss, error) {
	all, err := k.Store.Losses(ctx)
	if err != nil {
		return nil, err
	}
	survived := c.row.Counter
	if !slices.ContainsFunc(m.work, func(w Work) bool { return !m.isIn(all.Find(w.Key()), c.database()) }) {
		if stored := all.Find(m.work[0].Key()); stored.Counter > c.row.Lost { // its raise has failed, or is yet to come
			c.copy.Counter = max(survived+1, stored.Counter)
		}
		return nil, nil
	}
	c.copy.Counter = survived + 1
	c.copy.add(m.work, c.copy.Counter, now)
	p := Period{Since: m.since, Until: m.until, NoticedAt: now}
	if !c.row.At.IsZero() && c.row.At.Before(p.Since) { // other processes have worked since the mark too
		p.Since = c.row.At
	}
	return c.losses(p, survived), nil
}

// isIn reports whether the repair of a loss, which may be nil, covers the missing work.
func (m *missingWork) isIn(l *Loss, database string) bool {
	return l != nil && l.Database == database && !l.Since.After(m.since.Add(Margin)) && !l.NoticedAt.Before(m.until)
}

// prove adds missing work to the losses that cover it, unless their repair has begun.
func (all *Losses) prove(database string, m missingWork) {
	for _, w := range m.work {
		l := all.Find(w.Key())
		if !m.isIn(l, database) || !l.ApprovedAt.IsZero() {
			continue
		}
		l.Period = l.Including(m.period())
		l.Keyless = l.Keyless || w.Keyless
		for source := range w.First {
			if l.Parts[source] == nil {
				l.Parts[source] = new(Part)
			}
			l.Parts[source].Proven = true
		}
	}
}

// hasEffectAfter reports whether the database has an effect of an outbox's event that began after a time.
func (w *Work) hasEffectAfter(source string, t time.Time) bool {
	return w.Unlisted || slices.ContainsFunc(w.Effects, func(e Effect) bool { return e.Source == source && !e.missing && !e.Found && !e.Began.Before(t) })
}
