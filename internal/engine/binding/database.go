package binding

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"jetmesh/internal/engine/marks"
)

// A Database is what a database says of itself and of one subscription. The fields are those of the SQL function keep_binding.
type Database struct {
	ID       string   // of its row in table binding; a copy inherits it
	Home     string   // the inbox's name, which a logical copy does not inherit
	Name     string   // database.schema
	Source   string   // the outbox's source id; "" in a copy that has no id of its own
	Sources  []string // the present, former and original source ids, as they are stored
	Mark     string   // the id of its mark
	HasNotes bool     // of the subscription; false once Stored is set
	Stored   *Binding // nil until the database has first looked at the binding

	conn         marks.Database
	subscription string
	routes       []string
}

const keepBinding = `select {{schema}}.keep_binding($1, nullif($2::text, '')::jsonb)::text`

// ask calls keep_binding. It does not wait beyond ctx, which lib/pq ignores on a silent connection.
func ask(ctx context.Context, conn marks.Database, subscription, document string) (string, error) {
	var text string
	done := make(chan error, 1)
	go func() { done <- conn.QueryRow(ctx, keepBinding, []any{subscription, document}, &text) }()
	select {
	case err := <-done:
		return text, err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// Identify asks a database who it is.
func Identify(ctx context.Context, conn marks.Database, subscription string) (*Database, error) {
	text, err := ask(ctx, conn, subscription, "")
	if err != nil {
		return nil, fmt.Errorf("identify the database of %s: %w", subscription, err)
	}
	d := &Database{conn: conn, subscription: subscription}
	if err := json.Unmarshal([]byte(text), d); err != nil {
		return nil, fmt.Errorf("decode the binding of %s: %w", subscription, err)
	}
	return d, nil
}

// store gives the database its copy of the binding.
func (d *Database) store(ctx context.Context, b *Binding) error {
	if b.equals(d.Stored) {
		return nil
	}
	if _, err := ask(ctx, d.conn, d.subscription, string(b.encode())); err != nil {
		return fmt.Errorf("store the binding of %s in %s: %w", d.subscription, d.Name, err)
	}
	return nil
}

// Equals reports whether two pools lead to one database.
func (d *Database) Equals(other *Database) bool { return d.ID == other.ID && d.Home == other.Home }

// is needs more than the home, which servers that were made from one image share.
func (d *Database) is(m Member) bool {
	return d.Home == m.Home && (m.Source == "" || d.descendsFrom(m))
}

// descendsFrom reports whether the database is a member, or a copy of it.
func (d *Database) descendsFrom(m Member) bool {
	return d.ID == m.ID || slices.Contains(d.Sources, m.Source)
}

// asMember returns the entry with which the database takes the place of m, which may be zero.
func (d *Database) asMember(m Member) Member {
	return Member{
		Key: cmp.Or(m.Key, d.ID), ID: d.ID, Home: d.Home, Name: d.Name, Source: cmp.Or(d.Source, m.Source),
		Routes: sortedSet(m.Routes, d.routes), At: m.At,
	}
}

func (d *Database) sharesRouteWith(m Member) bool {
	return slices.ContainsFunc(d.routes, func(route string) bool { return slices.Contains(m.Routes, route) })
}
