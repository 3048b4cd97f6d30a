package demo

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/jackc/pgx/v5"

	"jetmesh/examples/checkout/shop"
	"jetmesh/examples/platform/blog"
	"jetmesh/examples/platform/cashier"
	"jetmesh/examples/platform/mall"
	"jetmesh/examples/platform/money"
	"jetmesh/examples/platform/web3"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

var (
	people = strings.Fields(`ada alan annie barbara betty bjarne brian carol dennis dorothy edsger frances grace guido hedy jean joan john
		katherine ken kathleen larry leslie linus margaret marian mary niklaus peter radia rob rozsa sophie stephen susan tim tony whitfield yukihiro`)
	products = []struct {
		id    string
		cents int64
	}{
		{"assam-250g", 890}, {"earl-grey-100g", 650}, {"sencha-100g", 1290}, {"oolong-50g", 1850}, {"rooibos-250g", 720}, {"mate-500g", 1140},
		{"espresso-1kg", 2190}, {"filter-coffee-500g", 1250}, {"grinder", 8900}, {"kettle", 5900}, {"teapot", 3400}, {"cup", 1250},
	}
	topics = strings.Fields(`first-flush water-at-80-degrees the-moka-pot cold-brew milk-first-or-last tin-or-jar sharpening-a-grinder a-week-in-uji`)
)

// supply fills the shelves.
func (d *Demo) supply(ctx context.Context) error {
	for _, p := range products {
		if err := d.Mall.AddProduct(ctx, p.id, p.cents, 100); err != nil {
			return err
		}
	}
	return nil
}

// act does one of the things that customers do. The first number is how many of a hundred they are.
func (d *Demo) act(ctx context.Context, number int64, r *rand.Rand) error {
	n := r.IntN(100)
	if number < 20 {
		n = int(number) * 5 // each soon
	}
	for _, a := range []struct {
		share int
		do    func(context.Context, *rand.Rand) error
	}{{45, d.order}, {10, d.checkout}, {10, d.sendBack}, {5, d.topUp}, {10, d.write}, {5, d.rewrite}, {8, d.comment}, {7, d.report}} {
		n -= a.share
		if n < 0 {
			return a.do(ctx, r)
		}
	}
	return nil
}

// order buys something. Most pay at once; some callbacks come twice, or never; some customers forget to pay.
func (d *Demo) order(ctx context.Context, r *rand.Rand) error {
	user, product := pick(r, people), pick(r, products)
	o, err := d.Mall.Place(ctx, d.number("W"), user, product.id, 1+r.Int64N(3))
	if errors.Is(err, mall.ErrOutOfStock) {
		return d.Mall.AddProduct(ctx, product.id, product.cents, 100)
	}
	if err != nil {
		return err
	}
	provider := pick(r, []string{"card-house", "pay-pony"})
	p, err := d.Cashier.Open(ctx, cashier.Order{OutTradeNo: "T-" + o.OrderNo, BusinessID: o.ID, UserID: user, Provider: provider, Amount: o.Cents, Currency: "EUR"})
	if err != nil {
		return err
	}
	switch n := r.IntN(100); {
	case n < 8:
		return nil // forgets it
	case n < 14:
		_, err := d.Web3.Submit(ctx, web3.Transfer{PaymentOrder: p.ID, Chain: "ethereum", TransactionHash: fmt.Sprintf("0x%016x%016x", r.Uint64(), r.Uint64()), Confirmations: 12, BlockHeight: 21_000_000 + r.Int64N(1000)})
		return err
	case n < 20:
		_, err := d.world.pay(ctx, p) // and the callback is lost
		return err
	case n < 30:
		return errors.Join(d.payAndTell(ctx, p), d.payAndTell(ctx, p))
	}
	return d.payAndTell(ctx, p)
}

// payAndTell pays at the provider, who tells the cashier.
func (d *Demo) payAndTell(ctx context.Context, p cashier.Order) error {
	body, err := d.world.pay(ctx, p)
	if err != nil {
		return err
	}
	_, err = d.Cashier.Receive(ctx, p.Provider, cashier.Sign(secrets[p.Provider], body), body)
	return err
}

// checkout is the way of companies that order by themselves: one saga over three services.
func (d *Demo) checkout(ctx context.Context, r *rand.Rand) error {
	o := &shop.Order{ID: d.number("X"), Item: "tea", Count: 1 + r.IntN(3), Cents: 1290, Card: "ada", Address: "1 Harbour Street"}
	switch n := r.IntN(10); {
	case n < 1:
		o.Card = "bob" // has no money
	case n < 3:
		o.Address = "Atlantis" // no carrier goes there
	}
	err := d.world.shop.Place(ctx, o)
	if err == nil && r.IntN(4) == 0 { // the customer clicks twice
		err = d.world.shop.Place(ctx, o)
	}
	return but(err, shop.ErrRefused)
}

// sendBack returns something that was paid for.
func (d *Demo) sendBack(ctx context.Context, r *rand.Rand) error {
	order, err := d.any(ctx, r, `select o.id from mall.orders o where status = 'paid' and not exists (select from mall.after_sale where order_id = o.id)`)
	if order == "" {
		return err
	}
	_, err = d.Mall.SendBack(ctx, d.number("R"), order, pick(r, []string{"damaged", "wrong-item", "regret"}), "")
	return but(err, mall.ErrStatus)
}

// any chooses an id among the latest hundred; "" if there is none.
func (d *Demo) any(ctx context.Context, r *rand.Rand, from string) (string, error) {
	rows, _ := d.cfg.DB.Query(ctx, from+` order by id desc limit 100`)
	ids, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil || len(ids) == 0 {
		return "", err
	}
	return pick(r, ids), nil
}

var (
	// voucherRedeemed has no subscriber. The log keeps its events for a later one.
	voucherRedeemed = mesh.Topic[redemption]{Type: "voucher.redeemed", AggregateType: "voucher"}
	// pointsEarned is written, because it is meant for one service.
	pointsEarned = mesh.Topic[points]{Type: "loyalty.points.earned", AggregateType: "voucher"}
)

type redemption struct {
	UserID string `json:"userId"`
}

type points struct {
	UserID string `json:"userId"`
	Points int    `json:"points"`
}

// topUp redeems a voucher. It earns points at a service that is still being written.
func (d *Demo) topUp(ctx context.Context, r *rand.Rand) error {
	voucher, user := d.number("V"), pick(r, people)
	box := outbox.New(d.cfg.DB)
	return box.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
		_, _, err := money.MoveIn(ctx, tx, money.Movement{IdempotencyKey: "voucher:" + voucher, UserID: user, AssetCode: "EUR",
			LedgerType: "credit", BusinessSource: "voucher", Operator: "customer", AmountDelta: 1000 * (1 + r.Int64N(5)), RateSnapshot: "1"})
		if err != nil {
			return err
		}
		earned := pointsEarned.For("loyalty").New(voucher, points{UserID: user, Points: 10})
		if _, err := box.Write(ctx, tx, earned); err != nil {
			return err
		}
		_, err = box.Publish(ctx, tx, voucherRedeemed.New(voucher, redemption{UserID: user}))
		return err
	})
}

func (d *Demo) write(ctx context.Context, r *rand.Rand) error {
	author, topic := pick(r, people), pick(r, topics)
	id, err := d.Blog.Write(ctx, d.number(topic), strings.ReplaceAll(topic, "-", " "), author, author)
	if err != nil {
		return err
	}
	return d.Blog.SetStatus(ctx, blog.StatusChange{ArticleID: id, Status: blog.Published})
}

// rewrite takes an article back, or publishes it once more.
func (d *Demo) rewrite(ctx context.Context, r *rand.Rand) error {
	status := pick(r, []string{blog.Published, blog.Unpublished})
	id, err := d.any(ctx, r, `select id from blog.article where status <> '`+status+`'`)
	if id == "" {
		return err
	}
	return d.Blog.SetStatus(ctx, blog.StatusChange{ArticleID: id, Status: status})
}

func (d *Demo) comment(ctx context.Context, r *rand.Rand) error {
	article, err := d.any(ctx, r, `select id from blog.article where status = 'published'`)
	if article == "" {
		return err
	}
	_, err = d.Blog.Comment(ctx, article, pick(r, people), pick(r, []string{"I tried it. It works.", "First!", "Buy cheap watches", "And with oat milk?"}))
	return err
}

func (d *Demo) report(ctx context.Context, r *rand.Rand) error {
	comment, err := d.any(ctx, r, `select id from blog.comment where status = 'published'`)
	if comment == "" {
		return err
	}
	_, err = d.Forum.Report(ctx, pick(r, people), "blog-comment", comment)
	return err
}
