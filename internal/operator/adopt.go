package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/identity"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/outbox/relay"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
)

// maxFormerSources is how many former source ids an outbox keeps, newest last. The relay reads a durable for each, and
// table meta must stay small.
const maxFormerSources = 20

// An Adoption is a plan for a copied outbox to replace its original, after pg_upgrade, a restored dump or logical
// replication.
type Adoption struct {
	// Source is the id under which the relay sends the outbox's events afterwards. A copy in which no relay has run yet keeps the
	// original's id.
	Source string
	Kept   bool     // true if the outbox keeps the original's source id
	Takes  []string // source ids whose outcomes, records and dead letters this outbox takes over; empty if there is nothing to adopt
	was    identity.Outbox
	former []string // value of the column meta.former_sources after the adoption
}

// Needed reports whether there is anything to adopt. It is false after [Operator.Adopt].
func (a Adoption) Needed() bool { return len(a.Takes) > 0 }

// An AdoptionError says why a source id cannot be adopted.
type AdoptionError struct{ Source, Reason string }

func (e *AdoptionError) Error() string {
	return fmt.Sprintf("outbox: cannot adopt %s: %s", e.Source, e.Reason)
}

// Adoption returns what [Operator.Adopt] would do, or an [AdoptionError]. The outbox knows its original's source ids.
// further names additional ones, such as an id that table meta has not recorded. An original that was
// replaced takes its own ids back.
func (o Operator) Adoption(ctx context.Context, further ...string) (Adoption, error) {
	for _, id := range further {
		if err := store.CheckUUID("source", id); err != nil {
			return Adoption{}, err
		}
	}
	// The copied schema may predate the columns that record source ids.
	err := o.DB.AcquireFunc(ctx, func(conn *pgxpool.Conn) error { return o.schema().ValidateMigrations(ctx, conn.Conn()) })
	if err != nil {
		return Adoption{}, err
	}
	was, err := identity.Read(ctx, o.db(), o.schema())
	if err != nil {
		return Adoption{}, err
	}
	is := Sources(was.Sources())
	a := Adoption{Source: was.Source, Kept: was.Moved && len(is.Original) > 0, was: was}
	for _, id := range slices.Concat(is.Original, further) {
		if !is.Owns(id) && !slices.Contains(a.Takes, id) {
			a.Takes = append(a.Takes, id)
		}
	}
	lost, err := was.Lost(ctx, o.Mesh)
	if err != nil {
		return Adoption{}, err
	}
	a.Takes = append(a.Takes, lost...)
	a.Kept = a.Kept || slices.Contains(lost, was.Source)
	if !a.Needed() {
		return a, nil
	}
	if was.Moved && !a.Kept {
		return Adoption{}, &AdoptionError{a.Takes[0], "no relay has worked on this outbox yet: start one, then adopt"}
	}
	if err := o.requireInactive(ctx, a.Takes); err != nil {
		return Adoption{}, err
	}
	a.former = slices.Clone(was.Former)
	for _, id := range a.Takes {
		if id == was.Source || slices.Contains(was.Former, id) {
			continue
		}
		if !slices.Contains(is.Original, id) {
			if err := o.requireSharedEvents(ctx, id); err != nil {
				return Adoption{}, err
			}
		}
		a.former = append(a.former, id)
	}
	a.former = a.former[max(0, len(a.former)-maxFormerSources):]
	return a, nil
}

// requireInactive returns an error if a relay is reading the outcomes of any of the source ids.
func (o Operator) requireInactive(ctx context.Context, ids []string) error {
	for _, id := range ids {
		seen, err := natsconn.Of(o.Mesh.JetStream()).ObserveDurable(ctx, o.Mesh.Names.OutcomesStream(), o.Mesh.Names.OutcomesDurable(id))
		if err != nil {
			return err
		}
		if seen.Pulled {
			return &AdoptionError{id, "its relay is active, so the original is in use: stop that relay permanently, then try again in 5 s. " +
				"If both databases stay in use there is nothing to adopt: run `jetmesh outbox detach` on a clone, or start it with `jetmesh serve --adopt-copy`"}
		}
	}
	return nil
}

// requireSharedEvents checks a source id that the operator named. It returns an error if the mesh does not know the id,
// or if no event in the id's oldest outcome message has a row here, which means that the id is another outbox's.
func (o Operator) requireSharedEvents(ctx context.Context, id string) error {
	names := o.Mesh.Names
	stream, err := o.Mesh.JetStream().Stream(ctx, names.OutcomesStream())
	if err != nil {
		return fmt.Errorf("outbox: open stream %s: %w", names.OutcomesStream(), err)
	}
	_, err = stream.Consumer(ctx, names.OutcomesDurable(id))
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return &AdoptionError{id, "no outbox of that id has had a relay on this mesh; `jetmesh doctor` lists the outboxes with unread outcomes"}
	}
	if err != nil {
		return fmt.Errorf("outbox: look up durable %s: %w", names.OutcomesDurable(id), err)
	}
	oldest, err := streamread.First(ctx, stream, names.OutcomeSubject(id), 1)
	if oldest == nil {
		return err
	}
	batch, err := wire.ParseOutcomes(oldest.Data)
	if err != nil {
		return fmt.Errorf("outbox: read the outcomes of %s: %w", id, err)
	}
	var events []string
	for i := range batch.Outcomes {
		if id := batch.Outcomes[i].EventID; store.CheckUUID("id", id) == nil {
			events = append(events, id)
		}
	}
	var known bool
	if err := o.db().QueryRow(ctx, o.schema().SQL(`select exists (select from {{schema}}.outbox where id = any($1::uuid[]))`), events).Scan(&known); err != nil {
		return fmt.Errorf("outbox: look for the events of %s: %w", id, err)
	}
	if !known {
		return &AdoptionError{id, "the id belongs to another outbox: its waiting outcomes match no event of this outbox"}
	}
	return nil
}

// Adopt carries out an [Adoption]. The active relay restarts within seconds to apply it, and relays refuse the original
// from then on. Adopt fails if the outbox's ids have changed since [Operator.Adoption].
func (o Operator) Adopt(ctx context.Context, a Adoption) error {
	if !a.Needed() {
		return nil
	}
	err := pgx.BeginTxFunc(ctx, o.DB, readcommitted.Options, func(tx pgx.Tx) error {
		home, err := a.was.Adopt(ctx, tx, o.schema(), a.former)
		if err != nil {
			return err
		}
		// Before the commit, because a repeated adoption would find nothing to do.
		for _, id := range a.Takes {
			if err := o.noteHome(ctx, id, a.was.Home, home); err != nil {
				return err
			}
		}
		return nil
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return &AdoptionError{a.Takes[0], "the outbox's relay has started meanwhile, or another adopt came first: run `jetmesh doctor`"}
	}
	if err != nil {
		return fmt.Errorf("outbox: adopt: %w", err)
	}
	return nil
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
	return identity.NoteAdoption(ctx, o.Mesh, id, home, replaced)
}

// AdoptCopy lets the relays of a copy run beside the original, under a new source id. They then send the waiting
// events and compensate the running sagas that were copied. It reports false and changes nothing if the database is not
// a copy. See also [Operator.Adopt].
func (s Schema) AdoptCopy(ctx context.Context, pool *pgxpool.Pool) (adopted bool, err error) {
	if err := s.RefuseCopy(ctx, pool); !errors.Is(err, ErrCopy) {
		return false, err
	}
	return identity.TakeNewSource(ctx, readcommitted.DB{Pool: pool}, s)
}
