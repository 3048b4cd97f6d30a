package outbox

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/mesh"
	"jetmesh/outbox/internal/relay"
	"jetmesh/outbox/internal/store"
)

// An adoption cannot write to the original, so NATS tells the original that it was replaced. For each adopted source id
// it lists the identities of the databases that have had the id, the present one last.

// ErrReplaced is returned by relays, erasures and operators' changes in a database that an adopted copy has replaced.
var ErrReplaced error = &mesh.ChangeError{Reason: replacedReason}

const replacedReason = "an adopted copy has replaced this database, and sends events under its source id:\n" +
	"  - to use the copy, correct the database's URL, and stop the services that still write here;\n" +
	"  - to go back to this database, stop the copy's relay and run `jetmesh outbox adopt` here;\n" +
	"  - to keep this database for tests, run `jetmesh outbox detach` here, which drops its unfinished work"

// refuseReplaced returns [ErrReplaced] if the database has lost a source id. Whatever changes the mesh on behalf of a
// database calls it first, since the change would reach the copy's events.
func (o Operator) refuseReplaced(ctx context.Context) error {
	if o.DB == nil || o.Mesh == nil {
		return nil
	}
	if err := o.schema().Check(); err != nil {
		return err
	}
	m, err := o.schema().identity(ctx, o.db())
	// A missing grant, table, column or schema. The caller reports it, unless it needs no table meta.
	unreadable := slices.Contains([]string{"42501", "42P01", "42703", "3F000"}, store.SQLState(err))
	if unreadable || errors.Is(err, pgx.ErrNoRows) {
		return nil
	}
	if err != nil {
		return err
	}
	return o.refuseLostSources(ctx, m)
}

// refuseLostSources is refuseReplaced for a caller that has read the identity.
func (o Operator) refuseLostSources(ctx context.Context, m outboxIdentity) error {
	lost, err := o.lostSources(ctx, m)
	if len(lost) > 0 {
		return ErrReplaced
	}
	return err
}

// in returns the operator of another database on the same mesh.
func (o Operator) in(d Database) Operator { return Operator{DB: d.DB, Mesh: o.Mesh, Schema: d.Schema} }

// lostSources returns the outbox's source ids that another database has adopted. A database that NATS does not list
// keeps its ids, because release 0.4 notes no adoption.
func (o Operator) lostSources(ctx context.Context, m outboxIdentity) (lost []string, err error) {
	if m.copied || o.Mesh == nil {
		return nil, nil
	}
	for _, id := range append(slices.Clone(m.former), m.source) {
		var homes []string
		_, _, err := o.floors().Load(ctx, floors.Homes.Key(id), &homes)
		if err != nil && !errors.Is(err, jetstream.ErrStreamNotFound) {
			return nil, fmt.Errorf("outbox: check whether the database was replaced: %w", err)
		}
		if i := slices.Index(homes, m.home); i >= 0 && i < len(homes)-1 {
			lost = append(lost, id)
		}
	}
	return lost, nil
}

// noteHome notes that the database home has taken a source id from the database was, and from the one whose relay last
// worked under the id.
func (o Operator) noteHome(ctx context.Context, id, was, home string) error {
	replaced := []string{was}
	durable, err := o.Mesh.JetStream().Consumer(ctx, o.Mesh.Names.OutcomesStream(), o.Mesh.Names.OutcomesDurable(id))
	if err == nil {
		last, _ := relay.RecordedHome(durable.CachedInfo().Config.Metadata)
		replaced = append(replaced, last)
	} else if !errors.Is(err, jetstream.ErrConsumerNotFound) && !errors.Is(err, jetstream.ErrStreamNotFound) {
		return fmt.Errorf("look up the durable of %s: %w", id, err)
	}
	_, err = kv.Change(ctx, o.floors(), floors.Homes.Key(id), func(homes *[]string, _ bool) bool {
		earlier := slices.Compact(slices.Sorted(slices.Values(slices.Concat(*homes, replaced))))
		earlier = slices.DeleteFunc(earlier, func(h string) bool { return h == home || h == "" })
		*homes = append(earlier, home)
		return true
	})
	if errors.Is(err, jetstream.ErrStreamNotFound) { // a new NATS, whose topology is not applied yet
		return nil
	}
	return err
}
