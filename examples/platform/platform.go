// Package platform is a shop and a community platform that live on the mesh, each domain in a package of its own: tables, rules, events
// and the handlers of its compensation commands. Read [jetmesh/examples/platform/mall] first. This package puts the domains together.
package platform

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"jetmesh/examples/platform/audit"
	"jetmesh/examples/platform/blog"
	"jetmesh/examples/platform/cashier"
	"jetmesh/examples/platform/cms"
	"jetmesh/examples/platform/forum"
	"jetmesh/examples/platform/livecode"
	"jetmesh/examples/platform/mall"
	"jetmesh/examples/platform/money"
	"jetmesh/examples/platform/openplatform"
	"jetmesh/examples/platform/shortlink"
	"jetmesh/examples/platform/web3"
	"jetmesh/mesh"
	"jetmesh/outbox/service"
	"jetmesh/saga/command"
)

// Prepare creates the tables of all domains that are missing. The outbox has a migration of its own, see outbox.Migrate.
func Prepare(ctx context.Context, db *pgxpool.Pool) error {
	return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		// "if not exists" alone does not keep two processes from creating the same.
		if _, err := tx.Exec(ctx, `select pg_advisory_xact_lock(hashtextextended('platform.prepare', 0))`); err != nil {
			return err
		}
		for _, tables := range []string{
			blog.Tables, cashier.Tables, cms.Tables, forum.Tables, livecode.Tables, mall.Tables, money.Tables, openplatform.Tables, shortlink.Tables, web3.Tables,
		} {
			if _, err := tx.Exec(ctx, tables); err != nil {
				return fmt.Errorf("platform: create tables: %w", err)
			}
		}
		return nil
	})
}

// A Platform is all domains on one database. Change settings and add listeners before [Platform.Run].
type Platform struct {
	Audit        *audit.Service
	Blog         *blog.Service
	Cashier      *cashier.Service
	CMS          *cms.Service
	Forum        *forum.Service
	LiveCode     *livecode.Service
	Mall         *mall.Service
	OpenPlatform *openplatform.Service
	ShortLink    *shortlink.Service
	Web3         *web3.Service
}

// New makes a platform whose domains know one another. The database was seen by [Prepare].
func New(db *pgxpool.Pool) *Platform {
	p := &Platform{
		Audit:        &audit.Service{DB: db},
		Blog:         &blog.Service{DB: db},
		CMS:          &cms.Service{DB: db},
		Forum:        &forum.Service{DB: db, Tell: forum.WriteEvent},
		LiveCode:     &livecode.Service{DB: db},
		OpenPlatform: &openplatform.Service{DB: db},
		ShortLink:    &shortlink.Service{DB: db},
	}
	p.Mall = &mall.Service{DB: db, Refund: refund}
	p.Cashier = &cashier.Service{DB: db, Paid: p.paid}
	p.Web3 = &web3.Service{DB: db, Cashier: p.Cashier}
	return p
}

// paid tells the mall of a payment. Money for an order that was cancelled or paid otherwise meanwhile goes to the customer's balance.
func (p *Platform) paid(ctx context.Context, tx pgx.Tx, o cashier.Order, t cashier.Transaction) error {
	reason := "payment-success"
	if t.Synced {
		reason = "payment-sync"
	}
	err := p.Mall.Pay(ctx, tx, o.BusinessID, mall.Payment{Reason: reason, Transaction: t.TransactionID, Provider: o.Provider, Gateway: t.Kind})
	if errors.Is(err, mall.ErrStatus) {
		return credit(ctx, tx, "late-payment", o.ID, o.UserID, o.Currency, o.Amount)
	}
	return err
}

// refund gives a customer his money back.
func refund(ctx context.Context, tx pgx.Tx, a mall.AfterSale) error {
	return credit(ctx, tx, "refund", a.ID, a.UserID, "EUR", a.Cents)
}

func credit(ctx context.Context, tx pgx.Tx, source, id, user, asset string, cents int64) error {
	_, _, err := money.MoveIn(ctx, tx, money.Movement{
		IdempotencyKey: mesh.Keyf("%s:%s", source, id), UserID: user, AssetCode: asset, LedgerType: "credit", BusinessSource: source,
		Operator: "system", AmountDelta: cents, RateSnapshot: "1",
	})
	return err
}

// Settings of the handlers. Zero values mean the defaults of packages mesh and command.
type Settings struct {
	Backoff  mesh.Backoff // between attempts to handle an event
	Commands command.ExecutorConfig
}

// Run handles all events and commands of the platform until ctx ends.
func (p *Platform) Run(ctx context.Context, m *mesh.Mesh, s Settings) error {
	for _, domain := range []interface{ Subscriptions() []mesh.Subscription }{p.Audit, p.Blog, p.Forum, p.Mall} {
		for _, sub := range domain.Subscriptions() {
			sub.Backoff = s.Backoff
			m.Handle(sub)
		}
	}
	x := command.NewExecutor(m, s.Commands)
	for _, domain := range []interface{ Commands() []command.Handler }{
		p.Blog, p.Cashier, p.CMS, p.Forum, p.LiveCode, p.Mall, p.OpenPlatform, p.ShortLink,
	} {
		x.Handle(domain.Commands()...)
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return service.HandlersOf(m).Run(ctx) })
	g.Go(func() error { return x.Run(ctx) })
	return g.Wait()
}
