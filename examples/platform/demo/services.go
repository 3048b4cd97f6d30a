package demo

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"jetmesh/examples/checkout/shop"
	"jetmesh/examples/platform/blog"
	"jetmesh/examples/platform/mall"
	"jetmesh/examples/platform/money"
	"jetmesh/mesh"
	"jetmesh/saga/command"
)

// services are the handlers of those who are not on the platform. They subscribe to its topics, and it knows none of them.
func (d *Demo) services() []mesh.Subscription {
	// Mail starts from now: nobody wants a letter about last week's order.
	orderMail := mesh.Handle(mall.OrderTopic.Subscriber("mail", mesh.FromNow), func(ctx context.Context, e mesh.Delivery[mall.OrderStatusChanged]) error {
		return d.mail(ctx, letter{e.Data.UserID + "@example.com", "Your order " + e.Data.OrderNo + " is " + e.Data.CurrentStatus})
	})
	returnMail := mesh.Handle(mall.AfterSaleTopic.Subscriber("mail", mesh.FromNow), func(ctx context.Context, e mesh.Delivery[mall.AfterSaleStatusChanged]) error {
		return d.mail(ctx, letter{e.Data.UserID + "@example.com", "Your return " + e.Data.AfterSaleNo + " is " + e.Data.CurrentStatus})
	})
	for _, mail := range []*mesh.Subscription{&orderMail, &returnMail} {
		mail.Title = "writes to customers"
		mail.MaxAttempts = 4
	}

	search := mesh.Handle(blog.ArticleTopic.Subscriber("search-index", mesh.FromOldest), func(ctx context.Context, _ mesh.Delivery[blog.ArticleStatusChanged]) error {
		return d.work(ctx, 2)
	})
	search.Title = "finds articles"
	search.Concurrency = 2

	// Bookings of one account must come in their order: while one fails, those behind it wait.
	accounting := mesh.Handle(money.LedgerTopic.Subscriber("bookkeeping", mesh.FromOldest), func(_ context.Context, _ mesh.Delivery[money.Entry]) error {
		if d.world.ledgerClosed.Load() {
			return errors.New("the books are closed until the month's report is out")
		}
		return nil
	})
	accounting.Title = "books money in the order in which it moved"
	accounting.MaxAttempts = 100

	parcels := mesh.Handle(mesh.Route[shop.Order]{Consumer: "shipping", Type: "checkout.order-placed"}, func(context.Context, mesh.Delivery[shop.Order]) error { return nil })
	return []mesh.Subscription{orderMail, returnMail, search, accounting, parcels}
}

// rebuild is a command that takes its time.
func (d *Demo) rebuild() command.Handler {
	return command.On("search-index", "search-index.index.rebuild", func(ctx context.Context, _ command.Delivery[json.RawMessage]) error {
		return d.work(ctx, 15)
	})
}

// work takes as many beats.
func (d *Demo) work(ctx context.Context, beats time.Duration) error {
	if !rest(ctx, beats*d.cfg.Beat) {
		return ctx.Err()
	}
	return nil
}

// A letter to a customer.
type letter struct {
	To      string `json:"to"`
	Subject string `json:"subject"`
}

// desertedMailboxes do not exist any more.
var desertedMailboxes = []string{"dennis", "rob", "whitfield"}

func (m letter) deserted() bool {
	user, _, _ := strings.Cut(m.To, "@")
	return slices.Contains(desertedMailboxes, user)
}

// mail hands a letter to the mail server. One that it refuses for good is exhausted at once.
func (d *Demo) mail(ctx context.Context, m letter) error {
	body, err := json.Marshal(m)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, d.world.url+"/mail", bytes.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode < 300 {
		return nil
	}
	answer, _ := io.ReadAll(io.LimitReader(resp.Body, 1024))
	err = fmt.Errorf("the mail server says: %s", bytes.TrimSpace(answer))
	switch resp.StatusCode {
	case http.StatusTooManyRequests:
		return mesh.Postpone(5*d.cfg.Beat, err)
	case http.StatusUnprocessableEntity:
		return mesh.Permanent(err)
	}
	return err
}
