package demo

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"jetmesh/examples/checkout/shop"
	"jetmesh/examples/platform/backoffice"
	"jetmesh/examples/platform/cashier"
	"jetmesh/examples/platform/mall"
)

// A State is something that an operator may meet. Arguments of jetmesh list it; Shown matches their output when it is there.
type State struct {
	What, Command string
	Shown         *regexp.Regexp
}

func state(what, command, shown string) State {
	return State{what, command, regexp.MustCompile(`(?m)` + shown)}
}

// States are all that one round of the script shows.
var States = []State{
	state("all current problems", "overview", `problems need attention`),
	state("a service is not running: its events wait", "events ls --subscriber loyalty --status waiting", `loyalty`),
	state("a subscription is paused: its events wait", "events ls --subscriber search-index --status waiting", `search-index`),
	state("events are handled", "events ls --status handled", `mall-order-status`),
	state("events are retrying", "events ls --status failing", `451 try again`),
	state("events are postponed, without an attempt", "events ls --subscriber mail --status failing", `failed +0/`),
	state("events are exhausted, with dead letters", "dead ls", `550 no such mailbox`),
	state("an event of another outbox is exhausted", "events ls --outbox logistics --status exhausted", `knows no address`),
	state("an operator skipped an event", "events ls --status skipped", `mail`),
	state("a subscription is paused", "subs ls", `paused`),
	state("an ordered subscription is blocked by a retrying event", "subs show bookkeeping", `^blocked `),
	state("a command waits for a service that is not running", "commands ls --status waiting", `warehouse`),
	state("a command is running", "commands ls --status running", `rebuild`),
	state("commands succeed", "commands ls --status handled", `release-expired`),
	state("a command is retrying", "commands ls --status failing", `cashier-payment .* \d+/100 +20`),
	state("a command is exhausted", "commands ls --status failing --type blog.article.update-status", `blog-article/`),
	state("an operator skipped a command", "commands ls --status skipped", `warehouse`),
	state("a saga is running", "sagas ls --outcome running", `place-order`),
	state("sagas commit", "sagas ls --outcome committed", `place-order`),
	state("a saga is being undone", "sagas ls --outcome aborting", `place-order`),
	state("sagas were undone", "sagas ls --outcome compensated", `place-order`),
	state("a saga could not be undone", "sagas ls --outcome dead", `place-order`),
	state("a flow timed out, and was undone", "sagas flows --state undone", `send-gift .*timed out`),
	state("a partner receives webhooks", "webhooks ls", `Tea Times +yes .*-$`),
	state("a partner is down", "webhooks ls", `Tea Times +yes .*Z$`),
	state("an endpoint is disabled since its partner has closed", "webhooks ls", `Closed Shop +no`),
	state("a job replays many events", "jobs ls", `running`),
	state("a job is done", "jobs ls", `succeeded`),
	state("a job was cancelled", "jobs ls", `cancelled`),
}

// A scene begins some beats after the one before. It tells what happens, and where to see it.
type scene struct {
	after     time.Duration // in beats
	tell, see string        // see is a command of jetmesh
	do        func(ctx context.Context) error
}

// play repeats the script until ctx ends.
func (d *Demo) play(ctx context.Context) error {
	for {
		for _, s := range d.script() {
			if d.work(ctx, s.after) != nil {
				return nil
			}
			if s.tell != "" {
				d.cfg.Say(s.tell, s.see)
			}
			if err := s.do(ctx); err != nil && ctx.Err() == nil {
				d.cfg.Logger.Warn().Err(err).Msg("demo: an operator could not do something")
			}
		}
	}
}

func (d *Demo) script() []scene {
	w := d.world
	set := func(flag *atomic.Bool, is bool) func(context.Context) error {
		return func(context.Context) error { flag.Store(is); return nil }
	}
	return []scene{
		{0, "Partners receive order events as webhooks. One of them has closed.", "webhooks ls", d.partners},
		{2, "A customer cancels an order. The mailbox no longer exists, so the mail event is exhausted.", "dead ls", d.deserted},
		{0, "A paid order goes through billing and logistics. The carrier refuses its parcel.", "events ls --outbox logistics --status exhausted", d.movedAway},
		{1, "The mail server is down. Mail is retried.", "events ls --subscriber mail --status failing", set(&w.mailAway, true)},
		{1, "", "", d.operate("subs", "pause", "search-index", "--until", "30s", "--reason", "the index moves to a larger machine")},
		{1, "The stock service is slow. Sagas wait for it.", "sagas ls --outcome running", set(&w.stockSlow, true)},
		{1, "Accounting has closed its books. Bookings of an account wait behind the first one that fails.", "subs show bookkeeping", set(&w.ledgerClosed, true)},
		{1, "A parcel cannot be sent, and the card that paid for it is frozen: the saga cannot be undone.", "sagas ls --outcome aborting", d.stuck},
		{1, "The warehouse has no service yet to run its commands.", "commands ls --status waiting", d.warehouse},
		{5, "The partner Tea Times is down for a while. Its webhooks wait.", "webhooks ls", set(&w.partnerAway, true)},
		{5, "The payment providers do not answer. The cashier's command is retried.", "commands ls --status failing", d.unanswered},
		{7, "The mail server is back.", "", set(&w.mailAway, false)},
		{0, "", "", d.operate("events", "replay", "--subscriber", "mail", "--status", "failed", "--per-second", "1", "--yes", "--detach", "--reason", "the mail server is back")},
		{1, "", "", d.mistake},
		{5, "", "", d.operate("commands", "enqueue", "--subscriber", "search-index", "--type", "search-index.index.rebuild", "--aggregate-type", "index", "--aggregate-id", "articles", "--payload", "{}")},
		{5, "A moderator decides on an old page. The command is refused, since the article has changed.", "commands ls --status failing", d.stale},
		{5, "The payment providers answer, and accounting has opened its books.", "", set(&w.providerAway, false)},
		{0, "", "", set(&w.ledgerClosed, false)},
		{0, "", "", set(&w.stockSlow, false)},
		{5, "", "", d.skipDead},
		{5, "", "", d.settleSaga},
		{0, "The mail server is throttling. Mail is postponed, which does not use an attempt.", "events ls --subscriber mail --status failing", set(&w.mailBusy, true)},
		{20, "The mail server accepts mail again.", "", set(&w.mailBusy, false)},
		{25, "Tea Times is back. Its waiting webhooks are delivered.", "", set(&w.partnerAway, false)},
		{60, "", "", func(context.Context) error { return nil }},
	}
}

// operate is a command that an operator types.
func (d *Demo) operate(args ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := d.types(ctx, args...)
		return err
	}
}

func (d *Demo) types(ctx context.Context, args ...string) (string, error) {
	typed := make([]string, len(args))
	for i, a := range args {
		typed[i] = a
		if strings.ContainsAny(a, ` {"`) {
			typed[i] = "'" + a + "'"
		}
	}
	d.cfg.Say("An operator acts.", strings.Join(typed, " "))
	return d.cfg.Operate(ctx, args...)
}

// find returns the id of the first record that a listing has and that fits; "" if there is none.
func (d *Demo) find(ctx context.Context, fits func(record map[string]any) bool, args ...string) (string, error) {
	out, err := d.cfg.Operate(ctx, append(args, "-o", "json")...)
	if err != nil {
		return "", err
	}
	var list struct{ Items []map[string]any }
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		return "", fmt.Errorf("%s: %w", strings.Join(args, " "), err)
	}
	for _, record := range list.Items {
		if fits(record) {
			return fmt.Sprint(record["id"]), nil
		}
	}
	return "", nil
}

// partners has two companies take webhooks. One of them has closed since.
func (d *Demo) partners(ctx context.Context) error {
	secret, err := os.CreateTemp("", "jetmesh-demo-")
	if err != nil {
		return err
	}
	defer os.Remove(secret.Name())
	if _, err := secret.WriteString(partnerSecret); err != nil {
		return err
	}
	if err := secret.Close(); err != nil {
		return err
	}
	for name, path := range map[string]string{"Tea Times": "/tea-times/hooks", "Closed Shop": "/closed-shop/hooks"} {
		id, err := d.find(ctx, func(e map[string]any) bool { return e["name"] == name }, "webhooks", "ls")
		if err != nil {
			return err
		}
		if id != "" { // since the last start, with another address
			_, err = d.cfg.Operate(ctx, "webhooks", "update", id, "--url", d.world.url+path)
		} else {
			_, err = d.cfg.Operate(ctx, "webhooks", "create", "--name", name, "--url", d.world.url+path, "--secret-file", secret.Name(),
				"--topic", mall.OrderTopic.Type)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// stuck is an order that nobody delivers, paid by a card that takes no money back.
func (d *Demo) stuck(ctx context.Context) error {
	d.world.cardFrozen.Store(true)
	return but(d.world.shop.Place(ctx, &shop.Order{ID: d.number("X"), Item: "tea", Count: 1, Cents: 1290, Card: frozenCard, Address: "Atlantis"}), shop.ErrRefused)
}

func (d *Demo) deserted(ctx context.Context) error {
	o, err := d.Mall.Place(ctx, d.number("W"), desertedMailboxes[0], "cup", 1)
	if err != nil {
		return err
	}
	return d.Mall.Cancel(ctx, o.ID, "customer")
}

// movedAway is a paid order whose story ends in a dead letter, two outboxes further on.
func (d *Demo) movedAway(ctx context.Context) error {
	o, err := d.Mall.Place(ctx, d.number("W"), backoffice.MovedAway[0], "kettle", 1)
	if err != nil {
		return err
	}
	p, err := d.Cashier.Open(ctx, cashier.Order{OutTradeNo: "T-" + o.OrderNo, BusinessID: o.ID, UserID: o.UserID, Provider: "card-house", Amount: o.Cents, Currency: "EUR"})
	if err != nil {
		return err
	}
	return d.payAndTell(ctx, p)
}

// unanswered is an order whose payment nobody has heard of. The cashier asks the provider, in vain.
func (d *Demo) unanswered(ctx context.Context) error {
	d.world.providerAway.Store(true)
	o, err := d.Mall.Place(ctx, d.number("W"), "ada", "teapot", 1)
	if err != nil {
		return err
	}
	p, err := d.Cashier.Open(ctx, cashier.Order{OutTradeNo: "T-" + o.OrderNo, BusinessID: o.ID, UserID: o.UserID, Provider: "pay-pony", Amount: o.Cents, Currency: "EUR"})
	if err != nil {
		return err
	}
	if _, err := d.world.pay(ctx, p); err != nil {
		return err
	}
	return d.enqueue(ctx, "cashier-payment", "cashier.payment.compensate-pending-orders", cashier.Compensation{OutTradeNo: p.OutTradeNo})
}

// warehouse leaves one command waiting, and skips the one before.
func (d *Demo) warehouse(ctx context.Context) error {
	count := []string{"commands", "enqueue", "--subscriber", "warehouse", "--type", "warehouse.shelf.count", "--aggregate-type", "shelf", "--aggregate-id", "S-1", "--payload", "{}"}
	if _, err := d.types(ctx, count...); err != nil {
		return err
	}
	before, err := d.find(ctx, func(map[string]any) bool { return true }, "commands", "ls", "--subscriber", "warehouse", "--status", "pending")
	if before == "" {
		return err
	}
	if _, err := d.types(ctx, count...); err != nil {
		return err
	}
	_, err = d.types(ctx, "commands", "skip", before, "--reason", "a second one was written")
	return err
}

// mistake is a job too many.
func (d *Demo) mistake(ctx context.Context) error {
	job, err := d.types(ctx, "dead", "replay", "--consumer", "mail", "--per-second", "1", "--yes", "--detach")
	if err != nil {
		return err
	}
	_, err = d.types(ctx, "jobs", "cancel", strings.TrimSpace(job), "--reason", "another one does it")
	return err
}

// stale is a command by somebody who has not seen that an article was published.
func (d *Demo) stale(ctx context.Context) error {
	var article string
	if err := d.cfg.DB.QueryRow(ctx, `select id from blog.article where status = 'published' order by updated_at desc limit 1`).Scan(&article); err != nil {
		return err
	}
	_, err := d.types(ctx, "commands", "enqueue", "--subscriber", "blog", "--type", "blog.article.update-status", "--aggregate-type", "blog-article", "--aggregate-id", article,
		"--payload", `{"status": "unpublished", "expectedStatus": "draft"}`)
	return err
}

// skipDead skips a letter to a mailbox that is gone.
func (d *Demo) skipDead(ctx context.Context) error {
	id, err := d.find(ctx, func(e map[string]any) bool { return strings.Contains(fmt.Sprint(e["errorMessage"]), "550") }, "events", "ls", "--subscriber", "mail", "--status", "failed")
	if id == "" {
		return err
	}
	_, err = d.types(ctx, "events", "skip", id, "--reason", "the customer has left")
	return err
}

// settleSaga: the bank gives back after all. The latest saga stays for others to see.
func (d *Demo) settleSaga(ctx context.Context) error {
	seen := 0
	id, err := d.find(ctx, func(map[string]any) bool { seen++; return seen > 1 }, "sagas", "ls", "--outcome", "dead")
	if id == "" {
		return err
	}
	d.world.cardFrozen.Store(false)
	_, err = d.types(ctx, "sagas", "replay", id, "--reason", "the bank has looked into it")
	return err
}
