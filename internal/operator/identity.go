package operator

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5/pgxpool"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/identity"
	"jetmesh/internal/outbox/relay"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/mesh"
)

// Sources are the ids that identify an outbox in messages.
type Sources struct {
	Source string   // the id under which the relay sends events; "" until a relay has run in this database
	Former []string // earlier ids; their outcomes, records and dead letters still belong to this outbox
	// Original holds the ids of the outbox that this one was copied from, the latest last. [Operator.Adopt] takes them
	// over. It is empty if this is no copy, or if no relay had ever run on the original.
	Original []string
}

// Owns reports whether source is the outbox's current id or a former one.
func (s Sources) Owns(source string) bool {
	return source != "" && source == s.Source || slices.Contains(s.Former, source)
}

// Sources reads the outbox's source ids. It needs the select privilege on table meta.
func (s Schema) Sources(ctx context.Context, db Querier) (Sources, error) {
	if err := s.Check(); err != nil {
		return Sources{}, err
	}
	stored, err := identity.Read(ctx, WithOwnSettings(db), s)
	if err != nil {
		return Sources{}, err
	}
	return Sources(stored.Sources()), nil
}

// ErrCopy is returned by an event relay or a saga relay that starts in a copy of a database. A relay that was already
// running waits for the copy's adoption instead.
var ErrCopy = errors.New("outbox: this database is a copy, whose waiting events, commands and sagas belong to its original:\n" +
	"  - if it replaces the original, as after pg_upgrade or a restore, run `jetmesh outbox adopt`;\n" +
	"  - if it is a clone for tests, run `jetmesh outbox detach`, which drops that work;\n" +
	"  - to do that work here as well, start once with `jetmesh serve --adopt-copy`")

// unadoptedReason says why a copy may not decide about an event: both databases share its failure record.
const unadoptedReason = "this database is a copy, and the decision would apply to its original too: " +
	"run `jetmesh outbox adopt` if it replaces the original, or `jetmesh outbox detach` if it is a clone"

// RefuseCopy returns [ErrCopy] for a restored dump, a database created from another one, or a database that went
// through pg_upgrade or logical replication. It cannot recognise a physical copy, and recognises no copy if the user
// may not read table meta. It accepts the copy of a database in which no relay has ever run, such as a template for
// tests.
func (s Schema) RefuseCopy(ctx context.Context, pool *pgxpool.Pool) error {
	if err := s.Check(); err != nil {
		return err
	}
	isCopy, err := identity.IsCopy(ctx, readcommitted.DB{Pool: pool}, s)
	if isCopy {
		return ErrCopy
	}
	return err
}

// ErrReplaced is returned by relays, erasures and operators' changes in a database that an adopted copy has replaced.
var ErrReplaced error = &mesh.ChangeError{Reason: replacedReason}

const replacedReason = "an adopted copy has replaced this database, and sends events under its source id:\n" +
	"  - to use the copy, correct the database's URL, and stop the services that still write here;\n" +
	"  - to go back to this database, stop the copy's relay and run `jetmesh outbox adopt` here;\n" +
	"  - to keep this database for tests, run `jetmesh outbox detach` here, which drops its unfinished work"

// A checkedOperator is an operator whose database no copy has replaced. The steps that change the mesh on behalf of a
// database are its methods, since their changes would reach the copy's events. So an operation cannot forget the check.
// Only the functions below make one.
type checkedOperator struct{ Operator }

// check refuses a replaced database and an unadopted copy. action names the operation for the error.
func (o Operator) check(ctx context.Context, action string) (checkedOperator, error) {
	checked, stored, err := o.checkAllowingCopy(ctx)
	if err == nil && stored.Unadopted() {
		return checkedOperator{}, fmt.Errorf("outbox: cannot %s: %s", action, unadoptedReason)
	}
	return checked, err
}

// checkAllowingCopy returns [ErrReplaced] if the database has lost a source id. It is for the operations that a release
// has allowed in a copy, or that refuse a copy event by event.
func (o Operator) checkAllowingCopy(ctx context.Context) (checkedOperator, identity.Outbox, error) {
	stored, err := identity.Read(ctx, o.db(), o.schema())
	if err != nil {
		return checkedOperator{}, stored, err
	}
	lost, err := stored.Lost(ctx, o.Mesh)
	if err != nil {
		return checkedOperator{}, stored, err
	}
	if len(lost) > 0 {
		return checkedOperator{}, stored, ErrReplaced
	}
	return checkedOperator{o}, stored, nil
}

// checkIfReadable is checkAllowingCopy for an operation that may need no table meta, or reports its lack in its own words.
func (o Operator) checkIfReadable(ctx context.Context) (checkedOperator, error) {
	if o.DB == nil || o.Mesh == nil {
		return checkedOperator{o}, nil
	}
	if err := o.schema().Check(); err != nil {
		return checkedOperator{}, err
	}
	checked, _, err := o.checkAllowingCopy(ctx)
	if identity.Unreadable(err) {
		return checkedOperator{o}, nil
	}
	return checked, err
}

// checkForDeadLetter checks only a new decision for an owner. A webhook queue's dead letter needs no database, and an interrupted
// replay was checked when it began.
func (o Operator) checkForDeadLetter(ctx context.Context, to *meshtype.SubscriptionState, interrupted bool) (checkedOperator, error) {
	if to.Kind != meshtype.KindOwner || interrupted {
		return checkedOperator{o}, nil
	}
	return o.checkIfReadable(ctx)
}

// RefuseReplaced is checkIfReadable for a caller whose steps are in another package.
func (o Operator) RefuseReplaced(ctx context.Context) error {
	_, err := o.checkIfReadable(ctx)
	return err
}

// in returns the operator of another database on the same mesh.
func (o Operator) in(d Database) Operator { return Operator{DB: d.DB, Mesh: o.Mesh, Schema: d.Schema} }

// RecordedOutbox returns what the metadata of an outcomes durable says about the outbox and its relay.
func RecordedOutbox(metadata map[string]string) identity.Recorded {
	return relay.RecordedOutbox(metadata)
}
