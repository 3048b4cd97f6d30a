package saga_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"jetmesh/saga"
)

// The smallest useful saga: one remote call and one table.
func Example() {
	db, drop := exampleDatabase()
	defer drop()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	type Order struct {
		saga.AggregateRoot
		Receipt string
	}
	type Charge struct{ Cents int }
	charge := saga.Action[*Order, Charge, string]{
		Code: "charge-card",
		Forward: func(ctx context.Context, k saga.Key, _ *Order, c Charge) (string, error) {
			return cards.Charge(ctx, k.String(), c.Cents)
		},
		Apply: func(o *Order, receipt string) error { o.Receipt = receipt; return nil },
		Compensate: func(ctx context.Context, k saga.Key, _ Charge, _ *string) error {
			return cards.Refund(ctx, k.String())
		},
	}
	x := must(saga.New(saga.Config{Pool: db, Service: "shop", Actions: saga.Actions{charge}}))
	go x.Run(ctx) // undoes the sagas of crashed processes

	o := new(Order)
	o.Require(Charge{Cents: 1290})
	err := saga.Execute(ctx, x, saga.Work[*Order]{ID: "O-1", Request: "ada buys tea", Aggregate: o, Result: &o.Receipt,
		Save: func(ctx context.Context, tx pgx.Tx, o *Order) error { // if this fails, the card is refunded
			_, err := tx.Exec(ctx, `insert into sales values ('O-1', $1)`, o.Receipt)
			return err
		}})
	fmt.Println(o.Receipt, err)
	// Output: R-1290 <nil>
}

// cards stands for the client of a payment service.
var cards cardClient

type cardClient struct{}

func (cardClient) Charge(_ context.Context, _ string, cents int) (string, error) {
	return fmt.Sprint("R-", cents), nil
}

func (cardClient) Refund(context.Context, string) error { return nil }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestDocsShowTheExampleThatRuns(t *testing.T) {
	t.Parallel()
	words := func(file string) string {
		return strings.Join(strings.Fields(strings.ReplaceAll(string(must(os.ReadFile(file))), "\n//", "\n")), " ")
	}
	_, example, _ := strings.Cut(words("docsexample_test.go"), "defer stop() ")
	example, _, _ = strings.Cut(example, " // Output:")
	if example == "" || !strings.Contains(words("doc.go"), example) {
		t.Error("doc.go does not show the body of Example")
	}
}
