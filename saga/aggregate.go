package saga

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"jetmesh/mesh"
)

// An Aggregate collects events and external requirements while its methods run. Embed [AggregateRoot] to implement it.
type Aggregate interface {
	// TakeChanges returns the collected changes and clears them.
	TakeChanges() (events []mesh.Event, requirements []any)
}

// AggregateRoot implements [Aggregate] for a pointer to the struct that embeds it. The zero value is ready to use. It
// is not safe for concurrent use, and must not be copied after use: give the aggregate's methods pointer receivers.
type AggregateRoot struct {
	events       []mesh.Event
	requirements []any
	dropped      try `json:"-"` // of the last failed work, until a work succeeds
}

// Raise collects events. They are written to the outbox in the transaction that saves the aggregate.
func (c *AggregateRoot) Raise(events ...mesh.Event) {
	noteChangers()
	c.events = append(c.events, events...)
}

// AllSubscribers as the consumer of a collected event means that the event is published, not written. An [Aggregate]
// that does not embed [AggregateRoot] sets it itself.
const AllSubscribers = "*"

// RaisePublished collects events for a topic's subscribers. They have no consumer, and are published in the transaction
// that saves the aggregate; see outbox.Client.Publish.
func (c *AggregateRoot) RaisePublished(events ...mesh.Event) {
	noteChangers()
	for _, e := range events {
		e.Consumer = AllSubscribers + e.Consumer // keep a consumer that was set, so that validation refuses the event
		c.events = append(c.events, e)
	}
}

// Publish is [AggregateRoot.RaisePublished] for one event of a topic. It fails only if data cannot be encoded.
func Publish[T any](root *AggregateRoot, topic mesh.Topic[T], aggregateID string, data T) error {
	e := topic.New(aggregateID, data)
	if e.PayloadErr == nil {
		root.RaisePublished(e)
	}
	return e.PayloadErr
}

// asPublished removes the AllSubscribers prefix from an event's consumer, and reports whether it was there.
func asPublished(e mesh.Event) (_ mesh.Event, published bool) {
	e.Consumer, published = strings.CutPrefix(e.Consumer, AllSubscribers)
	return e, published
}

// Require queues calls to external systems. Each requirement must have a type that an [Action] is registered for. The
// actions run in the order given.
func (c *AggregateRoot) Require(requirements ...any) {
	noteChangers()
	c.requirements = append(c.requirements, requirements...)
}

// TakeChanges implements [Aggregate].
func (c *AggregateRoot) TakeChanges() (events []mesh.Event, requirements []any) {
	events, requirements = c.events, c.requirements
	c.events, c.requirements = nil, nil
	return events, requirements
}

// Work is a change of one aggregate. Aggregate and Save are required.
type Work[A Aggregate] struct {
	// Name identifies the use case, such as place-order. Each name has its own IDs, so after a rename a repeated request
	// runs again. At most 256 bytes. Default: Config.Name.
	Name string
	// ID is an idempotency key, such as the Idempotency-Key header of an HTTP request: the work runs at most once. If
	// the service has already executed a work with this Name and ID for the context's tenant, no callback runs. The error
	// is then a [*TakenError] if Request differs, or else nil (the first execution committed), [ErrInProgress] or a
	// [*RepeatedError]. A work that failed before it called any action runs again, and so does one that is undone, after a
	// handler has returned its error. IDs are kept for RelayConfig.Retention. Optional; at most 256 bytes; not with Config.InMemory.
	//
	// In a [Unit], the ID is stored under the first Name, so add the work with the ID first.
	ID string
	// Request says who asks and for what, as in []any{userID, cart}. It is required with an ID, and ignored without one.
	// Leave out what may differ between two tries of one request, such as the time. Only its digest is stored.
	//
	// The digest ignores the names of types, the order of fields and map keys, and empty fields. Every other field counts,
	// even with the tag `json:"-"`, under its JSON name. An unexported field must be empty.
	Request any
	// Result points to a value that the caller needs afterwards. If ID is set, the value is stored as JSON after Save,
	// and a repeated request reads it back. The repeat fails if none was stored, or if a field seems to have been renamed.
	// In a [Unit], a repeat fills only the Result of the work with the ID. Optional.
	Result any
	// Aggregate is the aggregate that is changed.
	Aggregate A
	// Logic calls the aggregate's domain methods. It must not do I/O. Optional.
	Logic func(ctx context.Context, a A) error
	// Rules validates the aggregate after the actions have run. To prevent the save, it returns a [*RuleError], or
	// several joined with errors.Join. Any other error means that the validation itself failed. Optional.
	Rules func(ctx context.Context, a A) error
	// Save writes the aggregate. It must check the version of the row that it overwrites; see [ConflictIfNoRows].
	// The saga commits tx later, with the events. tx.Commit does nothing, unless tx comes from a Config.Transactor.
	Save func(ctx context.Context, tx pgx.Tx, a A) error
}

// ConflictIfNoRows returns err, or [ErrConflict] if the statement changed no row. Use it for the version check in Save:
//
//	return saga.ConflictIfNoRows(tx.Exec(ctx, `update orders set … where id = $1 and version = $2`, …))
func ConflictIfNoRows(tag pgconn.CommandTag, err error) error {
	if err == nil && tag.RowsAffected() == 0 {
		return ErrConflict
	}
	return err
}

// anyWork is a type-erased [Work], so that one [Unit] can hold aggregates of different types.
type anyWork interface {
	name() string
	request() request
	aggregate() any
	hasLogic() bool
	logic(ctx context.Context) error
	rules(ctx context.Context) error
	save(ctx context.Context, tx pgx.Tx) error
	take() (events []mesh.Event, requirements []any)
	check() error
}

func (c *Work[A]) name() string   { return c.Name }
func (c *Work[A]) aggregate() any { return c.Aggregate }
func (c *Work[A]) hasLogic() bool { return c.Logic != nil }

func (c *Work[A]) request() request {
	return request{id: c.ID, name: c.Name, description: c.Request, result: c.Result}
}

func (c *Work[A]) logic(ctx context.Context) error {
	if c.Logic == nil {
		return nil
	}
	return c.Logic(ctx, c.Aggregate)
}

func (c *Work[A]) rules(ctx context.Context) error {
	if c.Rules == nil {
		return nil
	}
	return c.Rules(ctx, c.Aggregate)
}

func (c *Work[A]) save(ctx context.Context, tx pgx.Tx) error {
	return c.Save(ctx, tx, c.Aggregate)
}

func (c *Work[A]) take() ([]mesh.Event, []any) { return c.Aggregate.TakeChanges() }

func (c *Work[A]) check() error {
	if c.Save == nil {
		return errNoSave
	}
	if err := errors.Join(checkText("Work.Name", c.Name, maxNameBytes), checkText("Work.ID", c.ID, maxNameBytes)); err != nil {
		return fmt.Errorf("saga: %w", err)
	}
	return nil
}
