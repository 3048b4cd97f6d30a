package guide

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
	"jetmesh/saga/flow"
)

// A Part is one seller's share of an order. Its ID is unique among all orders, such as "O-1/ada".
type Part struct {
	ID, Seller string
	Cents      int64
}

type Cart struct {
	Parts []Part
	Due   int64 // for the parts that have succeeded
}

var (
	StartParts = flow.Request[[]Part, Outcome]{Consumer: "parts", Type: "parts.start"}
	UndoParts  = flow.Undo[[]Part]{Consumer: "parts", Type: "parts.undo"}
)

var Parent = flow.Definition[Cart]{Name: "cart", Steps: []flow.Step[Cart]{
	flow.Ask(StartParts, func(c Cart) []Part { return c.Parts }).
		Apply(addUp).Within(2 * sellerTime).Undo(UndoParts),
	flow.Ask(CollectPayment, func(c Cart) Payment { return Payment{c.Due} }).
		If(func(c Cart) bool { return c.Due > 0 }).Undo(Refund),
}}

func addUp(c *Cart, outcome Outcome) {
	c.Due = 0
	for _, p := range c.Parts {
		if !slices.Contains(outcome.Failed, p.ID) {
			c.Due += p.Cents
		}
	}
}

const sellerTime = 24 * time.Hour

type Child struct {
	Job  string
	Part Part
}

// The sellers' service handles these three.
var (
	BookPart   = flow.Request[Part, flow.None]{Consumer: "sellers", Type: "part.book"}
	UnbookPart = flow.Undo[Part]{Consumer: "sellers", Type: "part.unbook"}
	ReturnPart = mesh.Route[Part]{Consumer: "sellers", Type: "part.return", AggregateType: "part"}
)

func Children(box outbox.Client[pgx.Tx]) flow.Runner[Child, pgx.Tx] {
	runner := flow.New(box, flow.Definition[Child]{Name: "part", Steps: []flow.Step[Child]{
		flow.Ask(BookPart, func(c Child) Part { return c.Part }).Within(sellerTime).Undo(UnbookPart),
	}})
	runner.Done = func(ctx context.Context, tx pgx.Tx, f flow.Flow[Child]) error {
		return endItem(ctx, box, tx, f.Data.Job, f.ID, true)
	}
	runner.Undone = func(ctx context.Context, tx pgx.Tx, f flow.Flow[Child]) error {
		return endItem(ctx, box, tx, f.Data.Job, f.ID, false)
	}
	return runner
}

var PartOverdue = mesh.Route[Child]{Consumer: "parts", Type: "part.overdue", AggregateType: "part"}

func StartChildren(box outbox.Client[pgx.Tx]) mesh.Subscription {
	return flow.Handle(box, StartParts,
		func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]Part]) (none Outcome, err error) {
			caller, err := flow.CallerOf(d)
			if err != nil {
				return none, err
			}
			var ids []string
			for _, p := range d.Data {
				ids = append(ids, p.ID)
				child := Child{Job: caller.Key, Part: p}
				if err := Children(box).Start(ctx, tx, p.ID, child); err != nil {
					return none, err
				}
				overdue := PartOverdue.New(p.ID, child)
				overdue.NotBefore = time.Now().Add(sellerTime)
				if err := writeOnce(ctx, box, tx, overdue); err != nil {
					return none, err
				}
			}
			if err := openJob(ctx, box, tx, caller, ids); err != nil {
				return none, err
			}
			return none, flow.ErrReplyLater
		})
}

func GiveUpOnChildren(box outbox.Client[pgx.Tx]) mesh.Subscription {
	return outbox.Handle(box, PartOverdue, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Child]) error {
		err := Children(box).Cancel(ctx, tx, d.Data.Part.ID, "the seller is silent")
		if err != nil && !hasEnded(err) {
			return err
		}
		return endItem(ctx, box, tx, d.Data.Job, d.Data.Part.ID, false) // unless the child has counted itself
	})
}

// hasEnded reports whether Cancel has found the child done, resolved or already purged.
func hasEnded(err error) bool {
	return errors.Is(err, flow.ErrTooLate) || errors.Is(err, flow.ErrNotFound)
}

func UndoChildren(box outbox.Client[pgx.Tx]) mesh.Subscription {
	return flow.HandleUndo(box, UndoParts, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[[]Part]) error {
		caller, err := flow.CallerOf(d)
		if err != nil {
			return err
		}
		for _, p := range d.Data {
			err := Children(box).Cancel(ctx, tx, p.ID, "the order is undone")
			if hasEnded(err) {
				err = returnIfBooked(ctx, box, tx, caller.Key, p)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func returnIfBooked(ctx context.Context, box outbox.Client[pgx.Tx], tx pgx.Tx, job string, p Part) error {
	var booked bool
	err := tx.QueryRow(ctx, `select ok is true from items where job = $1 and id = $2`, job, p.ID).Scan(&booked)
	if err != nil || !booked {
		return err
	}
	return writeOnce(ctx, box, tx, ReturnPart.New(p.ID, p))
}

func Marketplace(box outbox.Client[pgx.Tx]) []mesh.Subscription {
	return []mesh.Subscription{
		flow.New(box, Parent).Subscription(), Children(box).Subscription(),
		StartChildren(box), GiveUpOnChildren(box), UndoChildren(box), AnswerJobs(box),
	}
}

// SellerTables belong to the sellers' service.
const SellerTables = `create table sellers (name text primary key, balance bigint not null default 0)`

func Sellers(box outbox.Client[pgx.Tx]) []mesh.Subscription {
	book := func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Part]) (flow.None, error) {
		tag, err := tx.Exec(ctx, `update sellers set balance = balance + $2 where name = $1`, d.Data.Seller, d.Data.Cents)
		if err == nil && tag.RowsAffected() == 0 {
			err = flow.Refused("no such seller")
		}
		return flow.None{}, err
	}
	unbook := func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Part]) error {
		_, err := tx.Exec(ctx, `update sellers set balance = balance - $2 where name = $1`, d.Data.Seller, d.Data.Cents)
		return err
	}
	return []mesh.Subscription{
		flow.Handle(box, BookPart, book),
		flow.HandleUndo(box, UnbookPart, unbook),
		outbox.Handle(box, ReturnPart, unbook),
	}
}
