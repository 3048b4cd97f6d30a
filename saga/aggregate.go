package saga

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/mesh"
)

// An Aggregate collects events and external requirements while its methods run. Embedding [AggregateRoot] makes one.
type Aggregate interface {
	// TakeChanges returns the collected changes and clears them.
	TakeChanges() (events []mesh.Event, requirements []any)
}

// AggregateRoot is to be embedded in an aggregate, which is then used by pointer. The zero value is ready. Not for concurrent use.
type AggregateRoot struct {
	events       []mesh.Event
	requirements []any
}

// Raise collects events. They are written to the outbox in the transaction that saves the aggregate.
func (c *AggregateRoot) Raise(events ...mesh.Event) { c.events = append(c.events, events...) }

// Require collects external requirements: values of types that an [Action] is registered for. They are fulfilled in this order.
func (c *AggregateRoot) Require(requirements ...any) {
	c.requirements = append(c.requirements, requirements...)
}

// TakeChanges implements [Aggregate].
func (c *AggregateRoot) TakeChanges() (events []mesh.Event, requirements []any) {
	events, requirements = c.events, c.requirements
	c.events, c.requirements = nil, nil
	return events, requirements
}

// Work is a change of one aggregate. Aggregate and Save are required:
//
//	Name      string                                 // of the use case, for operators
//	ID        string                                 // a repeated ID gets the first outcome, and does not run again
//	Result    any                                    // a pointer to the value that a repeated ID gets back
//	Aggregate A
//	Logic     func(context.Context, A) error         // calls domain methods, before the actions
//	Rules     func(context.Context, A) error         // returns broken rules, after the actions
//	Save      func(context.Context, pgx.Tx, A) error // writes the aggregate, and checks its version
type Work[A Aggregate] = Command[A]

// The struct keeps its old name, because apidiff reports the renaming of a generic type as a breaking change.

// Command is the old name of [Work].
//
// Deprecated: use [Work].
type Command[A Aggregate] struct {
	// Name of the use case, such as place-order. At most 256 bytes. Default: Config.Name.
	Name string
	// ID makes the work run at most once, such as for the Idempotency-Key of an HTTP request. If the service has executed a work
	// of this Name and ID, no callback runs, and the error is nil (it committed), [ErrInProgress] or a [*RepeatedError]. A work that
	// failed without calling an action runs again. IDs are kept for RelayConfig.Retention. Optional; at most 256 bytes; needs
	// Config.Durable.
	ID string
	// Result points to the value that the caller needs afterwards. With an ID it is stored as JSON after Save, and a repeated
	// request reads it back. Optional.
	Result any
	// Aggregate is the aggregate that is changed.
	Aggregate A
	// Logic calls domain methods. It does no input or output. Optional.
	Logic func(ctx context.Context, a A) error
	// Rules returns a [*RuleError], or several joined, if the aggregate must not be saved as it is; any other error is one of
	// the check itself. It runs after the actions. Optional: no rules, no rule to break.
	Rules func(ctx context.Context, a A) error
	// Save writes the aggregate. It must check the version it writes over, see [ConflictIfNoRows].
	Save func(ctx context.Context, tx pgx.Tx, a A) error
}

// ConflictIfNoRows is for the end of a Save: it returns err, or [ErrConflict] if the statement changed no row.
//
//	return saga.ConflictIfNoRows(tx.Exec(ctx, `update orders set … where id = $1 and version = $2`, …))
func ConflictIfNoRows(tag pgconn.CommandTag, err error) error {
	if err == nil && tag.RowsAffected() == 0 {
		return ErrConflict
	}
	return err
}

// entry is a Work whose type is forgotten.
type entry interface {
	name() string
	request() request
	aggregate() any
	logic(ctx context.Context) error
	rules(ctx context.Context) error
	save(ctx context.Context, tx pgx.Tx) error
	take() (events []mesh.Event, requirements []any)
	check() error
}

func (c *Command[A]) name() string     { return c.Name }
func (c *Command[A]) request() request { return request{c.ID, c.Result} }
func (c *Command[A]) aggregate() any   { return c.Aggregate }

func (c *Command[A]) logic(ctx context.Context) error {
	if c.Logic == nil {
		return nil
	}
	return c.Logic(ctx, c.Aggregate)
}

func (c *Command[A]) rules(ctx context.Context) error {
	if c.Rules == nil {
		return nil
	}
	return c.Rules(ctx, c.Aggregate)
}

func (c *Command[A]) save(ctx context.Context, tx pgx.Tx) error {
	return c.Save(ctx, tx, c.Aggregate)
}

func (c *Command[A]) take() ([]mesh.Event, []any) { return c.Aggregate.TakeChanges() }

func (c *Command[A]) check() error {
	if c.Save == nil {
		return errNoSave
	}
	if err := errors.Join(checkText("Work.Name", c.Name, maxName), checkText("Work.ID", c.ID, maxName)); err != nil {
		return fmt.Errorf("saga: %w", err)
	}
	return nil
}
