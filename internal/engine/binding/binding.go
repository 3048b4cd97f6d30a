package binding

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"time"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
)

// A Binding says which databases may take a subscription's events.
type Binding struct {
	Since     time.Time `json:"since,omitzero"`
	ChosenAt  time.Time `json:"chosenAt,omitzero"`   // an operator's latest decision
	Databases []Member  `json:"databases,omitempty"` // if there is none, the next database is the first
	Rivals    []string  `json:"rivals,omitempty"`    // the homes that must not take a member's place as its copy
}

// A Member is a database that may take the events.
type Member struct {
	Key    string    `json:"key"` // stays when a copy takes the member's place
	ID     string    `json:"id"`
	Home   string    `json:"home"`
	Name   string    `json:"name"`
	Source string    `json:"source,omitempty"` // recognises a backup that is older than ID
	Routes []string  `json:"routes,omitempty"`
	At     time.Time `json:"at"` // when a process last started on it
}

// outranks reports whether b has a later decision than other, or else is the older binding.
func (b *Binding) outranks(other *Binding) bool {
	switch {
	case b == nil || b.Since.IsZero():
		return false
	case !b.ChosenAt.Equal(other.ChosenAt):
		return b.ChosenAt.After(other.ChosenAt)
	}
	return other.Since.IsZero() || b.Since.Before(other.Since)
}

func (b *Binding) clone() Binding {
	c := *b
	c.Databases = slices.Clone(b.Databases)
	c.Rivals = slices.Clone(b.Rivals)
	return c
}

func (b *Binding) encode() []byte {
	data, _ := json.Marshal(b) // it has only texts and times
	return data
}

func (b *Binding) equals(other *Binding) bool { return bytes.Equal(b.encode(), other.encode()) }

// Names returns the names of the databases, for people.
func (b *Binding) Names() (names []string) {
	for _, m := range b.Databases {
		names = append(names, m.Name)
	}
	return names
}

// Lists reports whether a database may take the events.
func (b *Binding) Lists(d *Database) bool { return slices.ContainsFunc(b.Databases, d.is) }

// admitsAll reports whether all the databases are listed, and none knows of a binding that outranks b.
func (b *Binding) admitsAll(databases []*Database) bool {
	return !slices.ContainsFunc(databases, func(d *Database) bool { return !b.Lists(d) || d.Stored.outranks(b) })
}

// restoreFrom takes a database's copy of the binding, if that outranks b.
func (b *Binding) restoreFrom(d *Database) {
	if d.Stored.outranks(b) {
		*b = d.Stored.clone()
	}
}

// decide empties the list for an operator's decision. That must outrank the former one, whatever the clocks say.
func (b *Binding) decide(now time.Time) {
	if !now.After(b.ChosenAt) {
		now = b.ChosenAt.Add(time.Microsecond)
	}
	*b = Binding{Since: now, ChosenAt: now}
}

// Read returns a subscription's binding, from NATS or else from one of the databases.
func Read(ctx context.Context, bucket *kv.Bucket, subscription string, databases ...*Database) (b Binding, err error) {
	_, _, err = bucket.Load(ctx, floors.Binding.Key(subscription), &b)
	for _, d := range databases {
		b.restoreFrom(d)
	}
	return b, err
}

// Choose binds a subscription to one database. The subscription must be stopped.
func Choose(ctx context.Context, bucket *kv.Bucket, d *Database, now time.Time) error {
	b, err := kv.Change(ctx, bucket, floors.Binding.Key(d.subscription), func(b *Binding, _ bool) bool {
		b.restoreFrom(d)
		rivals := b.Rivals
		for _, m := range b.Databases {
			rivals = append(rivals, m.Home)
		}
		b.decide(now.UTC())
		b.Databases = []Member{d.asMember(Member{At: now.UTC()})}
		b.Rivals = slices.DeleteFunc(sortedSet(rivals), func(home string) bool { return home == d.Home })
		return true
	})
	if err != nil {
		return err
	}
	return d.store(ctx, &b)
}

// Release lets any database be a subscription's next one. It leaves a document, since a copy would replace a missing one.
func Release(ctx context.Context, bucket *kv.Bucket, subscription string, now time.Time) error {
	_, err := kv.Change(ctx, bucket, floors.Binding.Key(subscription), func(b *Binding, found bool) bool {
		b.decide(now.UTC())
		return found
	})
	return err
}

// Inherit binds a new subscription to the databases of the one that it comes from.
func Inherit(ctx context.Context, bucket *kv.Bucket, from, to string, now time.Time) error {
	former, err := Read(ctx, bucket, from)
	if err != nil || len(former.Databases) == 0 {
		return err
	}
	_, err = kv.Change(ctx, bucket, floors.Binding.Key(to), func(b *Binding, _ bool) bool {
		b.decide(now.UTC())
		b.Databases = former.Databases
		b.Rivals = former.Rivals
		return true
	})
	return err
}

func sortedSet(lists ...[]string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}
