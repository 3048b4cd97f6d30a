package guide

import (
	"context"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"

	"jetmesh/mesh"
	"jetmesh/outbox"
)

// CatalogTables has the publisher's table, and then the subscriber's.
const CatalogTables = `
	create table products (id text primary key, title text not null);
	create table search (id text primary key, title text not null, deleted boolean not null, position bigint not null)`

// A Product is the whole state of a row.
type Product struct {
	ID, Title string
	Deleted   bool
}

var ProductChanged = mesh.Topic[Product]{Type: "product.changed", AggregateType: "product"}

func Search(box outbox.Client[pgx.Tx]) mesh.Subscription {
	return outbox.Handle(box, ProductChanged.Subscriber("search", mesh.FromOldest),
		func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Product]) error {
			_, err := tx.Exec(ctx, `insert into search (id, title, deleted, position) values ($1, $2, $3, $4)
				on conflict (id) do update set title = $2, deleted = $3, position = $4
				where search.position < $4`, d.Data.ID, d.Data.Title, d.Data.Deleted, d.Position)
			return err
		})
}

// A Page asks for the products after an id.
type Page struct{ Subscriber, After string }

var SendPage = mesh.Route[Page]{Consumer: "product-pages", Type: "products.send-page", AggregateType: "fill"}

func ProductPages(box outbox.Client[pgx.Tx]) mesh.Subscription {
	return outbox.Handle(box, SendPage, func(ctx context.Context, tx pgx.Tx, d mesh.Delivery[Page]) error {
		page := d.Data
		rows, _ := tx.Query(ctx, `select id, title from products where id > $1 order by id limit 500`, page.After)
		products, err := pgx.CollectRows(rows, pgx.RowToStructByNameLax[Product])
		if err != nil {
			return err
		}
		if len(products) == 0 {
			slog.InfoContext(ctx, "all products are sent", "subscriber", page.Subscriber)
			return nil
		}
		var events []mesh.Event
		for _, p := range products {
			events = append(events, ProductChanged.For(page.Subscriber).New(p.ID, p))
			page.After = p.ID
		}
		next := SendPage.New(page.Subscriber, page)
		next.NotBefore = time.Now().Add(time.Second) // leaves the subscriber time for new events
		_, err = box.Write(ctx, tx, append(events, next)...)
		return err
	})
}

func StartFill(ctx context.Context, box outbox.Client[pgx.Tx], subscriber string) error {
	return box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		_, err := box.Write(ctx, tx, SendPage.New(subscriber, Page{Subscriber: subscriber}))
		return err
	})
}
