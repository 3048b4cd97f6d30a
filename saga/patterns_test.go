package saga_test

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"jetmesh/saga"
)

// Cart, RenameCart and the rest are the service's own: none of these patterns needs a type of the library.
type Cart struct {
	saga.AggregateRoot
	Name    string
	Version int
}

func (c *Cart) Rename(name string) { c.Name = name }

type RenameCart struct{ ID, Name string }

// An application service is a plain struct that holds an Executor, and whatever else its methods need.
type Carts struct {
	X    *saga.Executor
	Load func(ctx context.Context, id string) (*Cart, error)
	Save func(ctx context.Context, tx pgx.Tx, c *Cart) error
}

// Rename is one use case. Updating an entity is a closure that calls a domain method.
func (s Carts) Rename(ctx context.Context, cmd RenameCart) error {
	cart, err := s.Load(ctx, cmd.ID)
	if err != nil {
		return err
	}
	return saga.Execute(ctx, s.X, saga.Work[*Cart]{
		Name: "rename-cart", Aggregate: cart, Save: s.Save,
		Logic: func(_ context.Context, c *Cart) error { c.Rename(cmd.Name); return nil },
	})
}

// An application service: a plain struct, no base class.
func Example_applicationService() {
	db, drop := exampleDatabase()
	defer drop()
	x, err := saga.New(saga.Config{Pool: db})
	if err != nil {
		fmt.Println(err)
		return
	}
	cart := &Cart{Name: "old", Version: 1}
	carts := Carts{
		X:    x,
		Load: func(context.Context, string) (*Cart, error) { return cart, nil },
		Save: func(ctx context.Context, tx pgx.Tx, c *Cart) error {
			// update carts set … where id = $1 and version = $2
			return saga.ConflictIfNoRows(tx.Exec(ctx, `update orders set version = version + 1 where id = 'none' and version = $1`, c.Version))
		},
	}
	fmt.Println(carts.Rename(context.Background(), RenameCart{ID: "C-1", Name: "new"}))
	// Output: saga: the aggregate was changed meanwhile; load it and try again
}

// A property resolver is a function: of a command and the entity as it is, the value that is to be. It is adapted to another command by a
// closure.
func Example_resolver() {
	type resolver[C, E, R any] = func(C, E) (R, error)
	var name resolver[string, *Cart, string] = func(wanted string, c *Cart) (string, error) {
		if wanted == "" {
			return c.Name, nil
		}
		return wanted, nil
	}
	ofRename := func(cmd RenameCart, c *Cart) (string, error) { return name(cmd.Name, c) }
	got, err := ofRename(RenameCart{ID: "C-1"}, &Cart{Name: "kept"})
	fmt.Println(got, err)
	// Output: kept <nil>
}

// A factory is a constructor that may refuse.
func Example_constructor() {
	newCart := func(cmd RenameCart) (*Cart, error) {
		if cmd.Name == "" {
			return nil, &saga.RuleError{Code: "no-name", Field: "name", Message: "must not be empty"}
		}
		return &Cart{Name: cmd.Name, Version: 1}, nil
	}
	_, err := newCart(RenameCart{})
	fmt.Println(err)
	// Output: name: must not be empty
}
