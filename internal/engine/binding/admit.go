package binding

import (
	"context"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/engine/marks"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/roster"
)

// listedAfter is how long a process may need from its start on a database until the list of processes shows that.
const listedAfter = 5 * time.Second

// admit lists all the databases of the process in b, or lists none and says why the process must wait.
func (k *Keeper) admit(ctx context.Context, b *Binding, databases []*Database) (*roster.Wait, error) {
	now := k.Bus.Now().UTC()
	for _, d := range databases {
		b.restoreFrom(d)
	}
	if b.Since.IsZero() {
		b.Since = now
	}
	if elsewhere, err := k.ranOnlyElsewhere(ctx, b, databases); elsewhere || err != nil {
		return &roster.Wait{Database: databases[0].Name, BoundTo: "the database that has run it so far"}, err
	}
	members := slices.Clone(b.Databases)
	var strangers []*Database
	for _, d := range databases {
		i := slices.IndexFunc(b.Databases, d.is)
		joins := len(b.Databases) == 0
		if i < 0 && !joins {
			i = originalOf(d, members, databases)
			ran, err := k.ranBefore(ctx, d, i >= 0)
			if err != nil {
				return nil, err
			}
			joins = ran && b.ChosenAt.IsZero()
		}
		switch {
		case joins:
			members = append(members, d.asMember(Member{At: now}))
		case i < 0:
			strangers = append(strangers, d)
		default:
			if wait, err := k.awaitOriginal(ctx, b, members[i], d); wait != nil || err != nil {
				return wait, err
			}
			if !d.is(members[i]) || !k.Admitted() && now.Sub(members[i].At) > listedAfter/2 {
				members[i].At = now
			}
			members[i] = d.asMember(members[i])
		}
	}
	for _, d := range strangers {
		if len(strangers) == len(databases) || slices.ContainsFunc(members, d.sharesRouteWith) {
			return k.waitFor(b, d), nil
		}
		members = append(members, d.asMember(Member{At: now}))
	}
	b.Databases = members
	return nil, nil
}

// waitFor adds the homes if the names do not tell the databases apart.
func (k *Keeper) waitFor(b *Binding, d *Database) *roster.Wait {
	own, names := d.Name, b.Names()
	for i, m := range b.Databases {
		if m.Name == d.Name {
			own = d.Name + " (server/oid " + homeWithoutSchema(d.Home) + ")"
			names[i] += " (server/oid " + homeWithoutSchema(m.Home) + ")"
		}
	}
	return &roster.Wait{Database: own, BoundTo: strings.Join(names, " and ")}
}

// ranBefore reports whether a database that meets the binding for the first time has run the subscription. A copy's notes
// may be its original's.
func (k *Keeper) ranBefore(ctx context.Context, d *Database, isCopy bool) (bool, error) {
	switch {
	case d.HasNotes && !isCopy:
		return true, nil
	case d.Stored != nil || d.Mark == "":
		return false, nil
	}
	return marks.In(k.Bucket, k.Bus.Now).HasRun(ctx, d.Mark, homeWithoutSchema(d.Home), k.Subscription)
}

// ranOnlyElsewhere reports whether the first place belongs to a database that runs the subscription without a binding, as
// during an upgrade.
func (k *Keeper) ranOnlyElsewhere(ctx context.Context, b *Binding, databases []*Database) (bool, error) {
	if len(b.Databases) > 0 || !b.ChosenAt.IsZero() || slices.ContainsFunc(databases, func(d *Database) bool { return d.HasNotes }) {
		return false, nil
	}
	all := marks.Keeper{Store: marks.In(k.Bucket, k.Bus.Now)}
	runs, err := k.Lists.runs.get(ctx, all.Runs)
	elsewhere := false
	for _, r := range runs {
		if r.Subscription != k.Subscription || r.EndedBefore(k.Bus.Now()) {
			continue
		}
		if slices.ContainsFunc(databases, func(d *Database) bool { return d.Mark == r.Mark }) {
			return false, err
		}
		elsewhere = true
	}
	return elsewhere, err
}

// originalOf returns the place of the member that d is a copy of, or -1. A member that the process uses too is not replaced.
func originalOf(d *Database, members []Member, all []*Database) int {
	if i := slices.IndexFunc(members, func(m Member) bool { return m.ID == d.ID && !uses(all, m) }); i >= 0 {
		return i
	}
	return slices.IndexFunc(members, func(m Member) bool { return d.descendsFrom(m) && !uses(all, m) })
}

func uses(databases []*Database, m Member) bool {
	return slices.ContainsFunc(databases, func(d *Database) bool { return d.is(m) })
}

// awaitOriginal returns nil if d is the member, or may take its place. It notes in b if the two run side by side.
func (k *Keeper) awaitOriginal(ctx context.Context, b *Binding, original Member, d *Database) (*roster.Wait, error) {
	if d.is(original) {
		return nil, nil
	}
	adopted, replaced, err := k.adoption(ctx, d, original)
	if adopted || err != nil {
		return nil, err
	}
	wait := k.waitFor(b, d)
	wait.IsCopy = true
	if replaced || slices.Contains(b.Rivals, d.Home) {
		return wait, nil
	}
	if k.homes[original.Home] {
		return nil, nil
	}
	now := k.Bus.Now()
	processes, err := k.Lists.processes.get(ctx, func(ctx context.Context) ([]roster.Process, error) { return roster.List(ctx, k.Bucket, now) })
	if err != nil {
		return nil, err
	}
	answered := roster.LastAnswer(processes, k.Subscription, original.Home, now)
	switch earlier := k.Wait(); {
	case earlier != nil && answered.After(earlier.Since.Add(roster.DeployGrace)):
		b.Rivals = append(b.Rivals, d.Home)
	case now.Sub(answered) < roster.StaleAfter || now.Sub(original.At) < listedAfter:
		wait.MayReplace = true
	default:
		return nil, nil
	}
	return wait, nil
}

// adoption reports whether an operator has adopted d in place of a member, or the member in place of d. Package identity
// stores that.
func (k *Keeper) adoption(ctx context.Context, d *Database, m Member) (adopted, replaced bool, err error) {
	own, other := homeWithoutSchema(d.Home), homeWithoutSchema(m.Home)
	for _, source := range d.Sources {
		var homes []string
		if _, _, err := k.Bucket.Load(ctx, floors.Homes.Key(source), &homes); err != nil {
			return false, false, err
		}
		if slices.Contains(homes, own) && slices.Contains(homes, other) {
			present := homes[len(homes)-1]
			return present == own, present == other, nil
		}
	}
	return false, false, nil
}

func homeWithoutSchema(inbox string) string {
	_, home, _ := strings.Cut(inbox, "@")
	return home
}
