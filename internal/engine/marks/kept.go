package marks

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// A loss may wait hours for an operator, and NATS may lose it meanwhile. So its database keeps a copy in table mark.

// forgotten returns the losses that the database has kept, if NATS has not seen the raise that followed them.
func (c *comparison) forgotten() []*Loss {
	if c.nextID != c.row.ID || c.copy.Counter > c.row.Lost {
		return nil
	}
	all := (&Losses{List: c.row.Losses}).Clone()
	for _, l := range all.List {
		l.Database = c.database()
	}
	return all.List
}

// toKeep returns what a database's proven losses still lack, as if no repair had begun.
func (all *Losses) toKeep(database string) (list []*Loss) {
	for _, l := range all.List {
		if l.Database != database || !l.EndedAt.IsZero() {
			continue
		}
		kept := *l
		kept.Parts = map[string]*Part{}
		kept.include(l)
		kept.FormerNames = l.FormerNames
		kept.ApprovedAt = time.Time{}
		list = append(list, &kept)
	}
	if !slices.ContainsFunc(list, (*Loss).Proven) {
		return nil
	}
	return list
}

// keep replaces the database's copy of its losses, unless that is the same.
func (k *Keeper) keep(ctx context.Context, c *comparison, losses []*Loss) error {
	before, _ := json.Marshal(c.row.Losses) // both have been JSON before
	now, _ := json.Marshal(losses)
	if bytes.Equal(before, now) {
		k.keeps = len(losses) > 0
		return nil
	}
	const keep = `select {{schema}}.keep_losses($1::text::uuid, nullif($2::text, 'null')::json)`
	if err := k.DB.QueryRow(ctx, keep, []any{k.id, string(now)}, new(bool)); err != nil {
		return fmt.Errorf("keep the losses in the database: %w", err)
	}
	k.keeps = len(losses) > 0
	return nil
}

// KeepsLosses reports whether the database has a copy of losses, which a sync must remove once they have ended.
func (k *Keeper) KeepsLosses() bool { return k.keeps }
