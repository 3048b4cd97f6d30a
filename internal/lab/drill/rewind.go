//go:build unix

package drill

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/devserver/postgres"
	"jetmesh/internal/diagnose/doctor"
	"jetmesh/internal/retry"
)

const (
	// minLostOrders makes the shop issue ids again. After a recovery, a sequence skips up to 32 values.
	minLostOrders = 40
	// ordersAfterLoss are placed before the operator acts, so that they have the chance to overtake the lost ones.
	ordersAfterLoss = 10
	// rewindPatience bounds each step. It outlasts the relay's lease and claim timeout.
	rewindPatience = time.Minute
)

// rewind runs a Rewind in a new shop. NATS has no fault meanwhile, since the product needs it to notice a loss.
func (d *drill) rewind(ctx context.Context, f Fault) error {
	name := fmt.Sprintf("shop%dx", f.At.Milliseconds()) // no such name begins with another
	s := &shop{dir: filepath.Join(d.dir, name), jetmesh: d.jetmesh, natsURL: d.servers.natsURL(), prefix: name, replicas: d.cfg.Cluster}
	e, err := s.rewind(ctx, f)
	if err != nil {
		d.logf("%s: %v", f.describeRewind(), err)
		return err
	}
	counts, findings := e.judge()
	d.logf("%s; %d things wrong", counts, len(findings))
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rewinds = append(d.rewinds, counts)
	d.runFindings = append(d.runFindings, findings...)
	return nil
}

// rewind opens the shop, sets one of its databases back, and then does what the runbook tells an operator.
func (s *shop) rewind(ctx context.Context, f Fault) (e rewindEvidence, err error) {
	began := time.Now()
	e.Fault = f
	defer s.close()
	if err := s.open(ctx); err != nil {
		return e, err
	}
	if err := s.awaitEffects(ctx, 1, shopSubscribers...); err != nil {
		return e, err
	}
	if err := s.goBack(ctx, f); err != nil {
		return e, err
	}
	if err := s.awaitNewOrders(ctx); err != nil {
		return e, err
	}
	e.Unnamed = s.awaitAlarm(ctx, f.Target)
	t := s.terminal(f.Target)
	if err := errors.Join(t.run(ctx, &e.Plan, "recover", "--dry-run"), t.run(ctx, &e.Repair, "recover", "--yes")); err != nil {
		return e, err
	}
	s.stopWriter()
	if e.Open, err = s.review(ctx); err != nil {
		return e, err
	}
	e.End = e.Open
	// The events that a clash has held may be clashes too.
	for ran := e.Open.Shop.Clashes[:0]; len(e.End.Shop.Clashes) > 0 && !slices.Equal(ran, e.End.Shop.Clashes); {
		ran = e.End.Shop.Clashes
		if err := s.runClashes(ctx, ran); err != nil {
			return e, err
		}
		if e.End, err = s.review(ctx); err != nil {
			return e, err
		}
	}
	if e.Kept, err = s.kept(ctx); err != nil {
		return e, err
	}
	if e.Messages, err = s.messages(ctx); err != nil {
		return e, err
	}
	e.Took = time.Since(began)
	s.mu.Lock()
	defer s.mu.Unlock()
	e.Orders = s.journal
	for _, exit := range s.relay.unexpectedExits() {
		s.failure = errors.Join(s.failure, fmt.Errorf("the shop's relay ended by itself: %s: %s", exit.status, exit.lastLine()))
	}
	return e, s.failure
}

// pollUntil waits until done reports true. It tries again after an error, since a rewind breaks connections.
func pollUntil(ctx context.Context, what string, done func() (bool, error)) error {
	for deadline := time.Now().Add(rewindPatience); ; {
		is, err := done()
		if is && err == nil {
			return nil
		}
		if time.Now().After(deadline) || retry.Sleep(ctx, 200*time.Millisecond) != nil {
			return errors.Join(fmt.Errorf("drill: waited in vain until %s", what), err, ctx.Err())
		}
	}
}

// awaitEffects waits until each of the subscribers has handled the order with a serial, or a later one.
func (s *shop) awaitEffects(ctx context.Context, serial int, subscribers ...string) error {
	return pollUntil(ctx, fmt.Sprintf("%v have reached order %d", subscribers, serial), func() (bool, error) {
		effects, err := s.effects(ctx)
		behind := slices.Clone(subscribers)
		for _, effect := range effects {
			behind = slices.DeleteFunc(behind, func(name string) bool { return name == effect.Subscriber && effect.Serial >= serial })
		}
		return len(behind) == 0, err
	})
}

// goBack copies a server, lets the original work on, and then replaces it with the copy at the same address.
func (s *shop) goBack(ctx context.Context, f Fault) error {
	db, dir := s.databases[f.Target], filepath.Join(s.dir, "copy")
	standby, err := db.server.Standby(ctx, postgres.Config{Dir: dir, Durable: true, Settings: smallServer})
	if err != nil {
		return err
	}
	err = standby.Detach(ctx)
	if err == nil && !f.Hard {
		err = standby.Promote(ctx)
	}
	if err := errors.Join(err, standby.Stop()); err != nil {
		return err
	}
	// Without this file the copy starts as a base backup does, on the original's timeline.
	if err := os.RemoveAll(filepath.Join(dir, "data", "standby.signal")); err != nil {
		return err
	}
	lost := 1
	if f.Target == shopDB {
		lost = minLostOrders
	}
	last := s.lastOrder().Serial + lost
	if err := errors.Join(retry.Sleep(ctx, f.For), s.awaitEffects(ctx, last, shopSubscribers...)); err != nil {
		return err
	}
	data := filepath.Join(db.dir, "data")
	defer db.pool.Reset()
	return errors.Join(db.server.Kill(), os.RemoveAll(data), os.Rename(filepath.Join(dir, "data"), data), db.server.Restart(ctx))
}

// awaitNewOrders waits until the shop has passed all its earlier ids, and the unordered subscribers have followed. Nobody
// has run recover yet, and they must not wait for it.
func (s *shop) awaitNewOrders(ctx context.Context) error {
	var highest int64
	s.mu.Lock()
	for _, o := range s.journal {
		highest = max(highest, o.ID)
	}
	s.mu.Unlock()
	if err := pollUntil(ctx, "the shop has new ids", func() (bool, error) { return s.lastOrder().ID > highest, nil }); err != nil {
		return err
	}
	return s.awaitEffects(ctx, s.lastOrder().Serial+ordersAfterLoss, unorderedBooks)
}

// awaitAlarm runs doctor until it names the loss. It returns what doctor has failed to name.
func (s *shop) awaitAlarm(ctx context.Context, database string) (unnamed []string) {
	check, subjects := "subscription.restored", shopSubscribers
	if database == shopDB {
		check, subjects = "outboxes.restored", []string{shopDB}
	}
	unnamed = slices.Clone(subjects)
	_ = pollUntil(ctx, "doctor names the loss", func() (bool, error) {
		var report doctor.Report
		err := s.terminal(database).run(ctx, &report, "doctor")
		for _, f := range report.Findings {
			if f.Check == check && f.Level != doctor.OK { // the shop has the only outbox with a relay
				unnamed = slices.DeleteFunc(unnamed, func(subject string) bool { return subject == f.Subject || subject == shopDB })
			}
		}
		if len(unnamed) > 0 {
			retry.Sleep(ctx, time.Second) // doctor is costly
		}
		return len(unnamed) == 0, err
	})
	return unnamed
}

// heldByClash is the condition that row o waits for an operator's decision about an earlier event.
const heldByClash = `(o.tracked_status is not distinct from 'held' and exists (select from mesh.outbox h
	where (h.consumer, h.aggregate_id) = (o.consumer, o.aggregate_id) and h.seq < o.seq and h.status = 'failed' and h.next_retry_at is null))`

const selectShopIsSettled = `select
	not exists (select from mesh.outbox o where status in ('pending', 'dispatching') and not ` + heldByClash + ` or status = 'failed' and next_retry_at is not null)
	and not exists (select from mesh.topic_event where position is null) and not exists (` + uncopiedEvents + `)`

// review waits for the shop's events to settle, and then reads the ledger and what recover says on both databases.
func (s *shop) review(ctx context.Context) (r shopReview, err error) {
	r.Unsettled = pollUntil(ctx, "the shop's events have settled", func() (settled bool, err error) {
		err = s.databases[shopDB].pool.QueryRow(ctx, selectShopIsSettled).Scan(&settled)
		return settled, err
	})
	r.Effects, err = s.effects(ctx)
	return r, errors.Join(err,
		s.databases[shopDB].pool.QueryRow(ctx, `select array(select id::text from mesh.outbox o where `+heldByClash+`)`).Scan(&r.Held),
		s.terminal(shopDB).run(ctx, &r.Shop, "recover", "--dry-run"),
		s.terminal(ledgerDB).run(ctx, &r.Ledger, "recover", "--dry-run"))
}

// runClashes decides that each clash is a new order, and replays it.
func (s *shop) runClashes(ctx context.Context, clashes []clash) error {
	_, token, err := admin.NewTokens(s.mesh, zerolog.Nop()).Create(ctx, "drill", []string{"*"}, time.Hour)
	if err != nil {
		return err
	}
	api, err := client.New(client.Config{URL: "http://" + s.adminAddress, Token: token, Timeout: rewindPatience})
	if err != nil {
		return err
	}
	defer api.Close()
	action := client.ReplayAction{Reason: "a new order under an old id"}
	for _, c := range clashes {
		if _, err := api.ReplayEvent(ctx, c.EventID, action); err != nil {
			return fmt.Errorf("drill: run the clash of event %s at %s: %w", c.EventID, c.Subscription, err)
		}
	}
	return nil
}
