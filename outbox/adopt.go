package outbox

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/pg/readcommitted"
	"jetmesh/outbox/internal/store"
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
	was    outboxIdentity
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
// further names additional ones, such as an id that a relay of release 0.1 did not record. An original that was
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
	was, err := o.schema().identity(ctx, o.db())
	if err != nil {
		return Adoption{}, err
	}
	is := was.sources()
	a := Adoption{Source: was.source, Kept: was.copied && len(is.Original) > 0, was: was}
	for _, id := range slices.Concat(is.Original, further) {
		if !is.Owns(id) && !slices.Contains(a.Takes, id) {
			a.Takes = append(a.Takes, id)
		}
	}
	lost, err := o.lostSources(ctx, was)
	if err != nil {
		return Adoption{}, err
	}
	a.Takes = append(a.Takes, lost...)
	a.Kept = a.Kept || slices.Contains(lost, was.source)
	if !a.Needed() {
		return a, nil
	}
	if was.copied && !a.Kept {
		return Adoption{}, &AdoptionError{a.Takes[0], "no relay has worked on this outbox yet: start one, then adopt"}
	}
	if err := o.requireInactive(ctx, a.Takes); err != nil {
		return Adoption{}, err
	}
	a.former = slices.Clone(was.former)
	for _, id := range a.Takes {
		if id == was.source || slices.Contains(was.former, id) {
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

// Adopt carries out an [Adoption]. The active relay restarts within seconds to apply it, and relays refuse the original
// from then on. Adopt fails if the outbox's ids have changed since [Operator.Adoption].
func (o Operator) Adopt(ctx context.Context, a Adoption) error {
	if !a.Needed() {
		return nil
	}
	err := pgx.BeginTxFunc(ctx, o.DB, readcommitted.Options, func(tx pgx.Tx) error {
		// Raising the epoch ends the active relay's session. No relay can take the lease until it expires.
		var home string
		err := tx.QueryRow(ctx, o.schema().SQL(`
			update {{schema}}.meta set home = {{schema}}.home(), former_sources = $1::uuid[], original_sources = '{}', lease_epoch = lease_epoch + 1
			where source_id = $2 and home = $3 and former_sources = $4::uuid[] and original_sources = $5::uuid[] returning home`),
			a.former, a.was.source, a.was.home, a.was.former, a.was.original).Scan(&home)
		if err != nil {
			return err
		}
		// Before the commit, because a repeated adoption would find nothing to do.
		for _, id := range a.Takes {
			if err := o.noteHome(ctx, id, a.was.home, home); err != nil {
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
