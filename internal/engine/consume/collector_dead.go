package consume

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/streamread"
)

type deadLetterSample struct {
	next           time.Time
	bySubscription map[string]deadLetterStats // dead-letter counts by subscription name
	deniedUntil    time.Time                  // dead letters are not read before this time, after a denied read
}

type deadLetterStats struct {
	depth  uint64
	oldest time.Time // when the oldest dead letter was stored; zero if unknown
}

// sampleDeadLetters counts each subscription's dead letters from the server's subject index, and finds the age of the
// oldest.
func (c *collector) sampleDeadLetters(ctx context.Context, pool *Pool, runners []*runner, now time.Time) error {
	before := c.dead.bySubscription
	c.dead.bySubscription = nil
	stream, err := pool.bus.JS.Stream(ctx, pool.bus.Names.DeadStream())
	if err != nil {
		if errors.Is(err, nats.ErrPermissionViolation) {
			c.dead.next = now.Add(deniedRetryInterval)
		}
		return fmt.Errorf("mesh: open stream %s: %w", pool.bus.Names.DeadStream(), err)
	}
	depths, err := pool.dead.DeadDepths(ctx, stream)
	if err != nil {
		return err
	}
	by := make(map[string]deadLetterStats, len(runners))
	for _, r := range runners {
		d := deadLetterStats{depth: depths[r.sub.Name]}
		if d.depth > 0 {
			d.oldest = before[r.sub.Name].oldest // keep the oldest letter's last known time until it is read again
		}
		by[r.sub.Name] = d
	}
	c.dead.bySubscription = by
	if len(depths) == 0 || now.Before(c.dead.deniedUntil) {
		return nil
	}
	// A handler's NATS user may be allowed to count dead letters but not to read them. Check the permission first,
	// because a denied read logs an error in both the client and the server.
	if !pool.bus.JS.Rights(ctx, pool.bus.Log).AllowsAll("$JS.API.STREAM.MSG.GET." + pool.bus.Names.DeadStream()) {
		c.dead.deniedUntil = now.Add(deniedRetryInterval)
		return nil
	}
	if ctx.Err() != nil {
		return nil // the permissions are unknown; the next scrape asks again
	}
	if err := pool.findOldestDead(ctx, stream, by); err != nil {
		c.dead.deniedUntil = now.Add(deniedRetryInterval)
		return fmt.Errorf("mesh: read dead letters: %w", err)
	}
	return nil
}

const (
	maxDeadLettersScanned = 10_000 // dead letters scanned from the oldest on; enough for most subscriptions
	maxDeadLetterLookups  = 16     // subscriptions that the scan missed and that are looked up one by one
)

// findOldestDead finds the time of each subscription's oldest dead letter, with a bounded number of requests.
func (pool *Pool) findOldestDead(ctx context.Context, stream jetstream.Stream, by map[string]deadLetterStats) error {
	missing := map[string]bool{}
	for name, d := range by {
		if d.depth > 0 {
			missing[name] = true
		}
	}
	if len(missing) > maxDeadLetterLookups {
		letters := streamread.Source{JS: pool.bus.JS, Stream: pool.bus.Names.DeadStream(), Subject: pool.bus.Names.DeadSubject("*", "*", ">"), HeadersOnly: true}
		looked := 0
		err := letters.All(ctx, func(msg *streamread.Message) bool {
			if name := wire.SubscriptionOf(pool.bus.Names, msg.Subject); missing[name] {
				by[name] = deadLetterStats{by[name].depth, msg.Time}
				delete(missing, name)
			}
			looked++
			return len(missing) > 0 && looked < maxDeadLettersScanned
		})
		if err != nil {
			return err
		}
	}
	asked := 0
	for name := range missing {
		asked++
		if asked > maxDeadLetterLookups {
			break // later scrapes cover the other subscriptions
		}
		first, err := streamread.Head(ctx, stream, 1, jetstream.WithGetMsgSubject(pool.bus.Names.DeadSubject(name, "*", ">")))
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			by[name] = deadLetterStats{} // the dead letters were discarded after they were counted
			continue
		}
		if err != nil {
			return err
		}
		by[name] = deadLetterStats{by[name].depth, first.Time}
	}
	return nil
}
