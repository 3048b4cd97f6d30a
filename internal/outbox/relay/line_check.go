package relay

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/outbox/line"
	"jetmesh/internal/outbox/store"
	"jetmesh/internal/pg/readcommitted"
	"jetmesh/internal/retry"
)

// A lineChecker finds the lines that no outcome will wake: an operator has settled their head, or NATS has lost something.
// It runs no statement while no row is held and no message has followers.
type lineChecker struct {
	*lines
	reclaimer *reclaimer

	passBegan time.Time // of the latest pass over the held lines
	nextCount time.Time
}

const (
	checkPause = 500 * time.Millisecond // and at least nine times as long as a check's statements take
	// maxOpeningWait bounds the wait for the stored outcomes, one of which may never apply.
	maxOpeningWait = 30 * time.Second
	lostAfter      = time.Minute // how long a message may lack its outcome before NATS is asked
	maxAskedAtOnce = 1000
	maxWokenLines  = 5000
)

func (c *lineChecker) linesLoop(ctx context.Context) error {
	c.awaitLostRuns(ctx)
	opening, cancel := context.WithTimeout(ctx, maxOpeningWait)
	for c.awaitStoredOutcomes(opening) != nil && retry.Sleep(opening, 10*time.Millisecond) == nil { // the settler creates the durable
	}
	cancel()
	c.open.Store(true)
	c.wake.signalNewRows()
	for pause := time.Duration(0); retry.Sleep(ctx, pause) == nil; {
		began := time.Now()
		err := c.checkHeld(ctx)
		pause = max(checkPause, 9*time.Since(began))
		if err == nil {
			began = time.Now()
			var doubtful []*flight
			doubtful, err = c.checkHeads(ctx)
			pause = max(pause, 9*time.Since(began))
			c.askNATS(ctx, doubtful)
		}
		c.health.tasks.Note("lines", err)
		if err != nil && ctx.Err() == nil {
			c.logFault(zerolog.WarnLevel, err).Msg("cannot check the events that wait for earlier ones")
		}
		pause = min(pause, lostAfter)
	}
	return nil
}

// A heldLine is a row of [line.SelectHeldLines].
type heldLine struct {
	Consumer, AggregateType, AggregateID string
	Hash                                 int64
	Free                                 bool
}

// checkHeld wakes the lines whose held rows no longer wait for anything, and releases those of unordered consumers.
func (c *lineChecker) checkHeld(ctx context.Context) error {
	c.mu.Lock()
	idle := len(c.holding) == 0 && c.heldAt.Before(c.passBegan)
	c.mu.Unlock()
	if idle {
		return nil
	}
	began := time.Now()
	holding := map[string]bool{}
	for last, more := (heldLine{Hash: math.MinInt64}), true; more; {
		var page []heldLine
		batch := readcommitted.NewBatch()
		batch.Queue(forceGenericPlan)
		batch.Queue(c.cfg.Schema.SQL(line.SelectHeldLines), last.Consumer, last.Hash, line.HeldLinesPage).Query(func(rows pgx.Rows) (err error) {
			page, err = pgx.CollectRows(rows, pgx.RowToStructByPos[heldLine])
			return err
		})
		if err := c.db.Send(ctx, batch); err != nil {
			return fmt.Errorf("read held events: %w", err)
		}
		var free []line.Key
		for _, last = range page {
			holding[last.Consumer] = true
			key := line.Key{Consumer: last.Consumer, AggregateType: last.AggregateType, AggregateID: last.AggregateID}
			if last.Free && c.routes.inOrder(key.Consumer) && c.routes.accepts(key.Consumer) && !c.fair.isQueued(key, 0) {
				free = append(free, key)
			}
		}
		c.wakeLines(ctx, free)
		more = len(page) == line.HeldLinesPage
	}
	c.passBegan = began
	c.mu.Lock()
	if c.heldAt.Before(began) {
		clear(c.holding)
	}
	for consumer := range holding {
		c.holding[consumer] = true
	}
	c.mu.Unlock()
	for consumer := range holding {
		if err := c.releaseIfUnordered(ctx, consumer); err != nil {
			return err
		}
	}
	return c.countHeld(ctx, len(holding) > 0)
}

// wakeLines waits while the reader is behind, so that a bulk skip does not bring all its lines into memory.
func (c *lineChecker) wakeLines(ctx context.Context, keys []line.Key) {
	if len(keys) == 0 {
		return
	}
	for c.backlog.Load() > maxWokenLines && retry.Sleep(ctx, 10*time.Millisecond) == nil {
	}
	c.tell(func(n *lineNews) {
		n.woken = append(n.woken, keys...)
		c.backlog.Add(int64(len(keys)))
	})
}

func (c *lineChecker) releaseIfUnordered(ctx context.Context, consumer string) error {
	const batchSize = 5000
	for released := int64(batchSize); released == batchSize && c.routes.hasUnorderedOwner(consumer); {
		batch := c.lease.fenced(3 * time.Second)
		batch.Queue(forceIndexScans)
		batch.Queue(c.cfg.Schema.SQL(line.Release), consumer, batchSize).Exec(func(tag pgconn.CommandTag) error {
			released = tag.RowsAffected()
			return nil
		})
		if err := c.lease.commit(ctx, batch); err != nil {
			return fmt.Errorf("release held events: %w", err)
		}
		c.wake.signal()
	}
	return nil
}

// countHeld updates the gauge, in a hundredth of the time at most.
func (c *lineChecker) countHeld(ctx context.Context, found bool) error {
	var n int64
	if began := time.Now(); found {
		if began.Before(c.nextCount) {
			return nil
		}
		if err := c.db.ByIndex().QueryRow(ctx, c.cfg.Schema.SQL(line.CountHeld)).Scan(&n); err != nil {
			return fmt.Errorf("count held events: %w", err)
		}
		c.nextCount = time.Now().Add(100 * time.Since(began))
	}
	c.stats.held.Store(n)
	return nil
}

// flightChecks is the checker's memory of one message.
type flightChecks struct {
	readAt      time.Time // of the head's row
	superseded  bool      // that row no longer waits for the message
	nextAsk     time.Time
	pause       time.Duration
	deliveredAt time.Time // since when it is known to be superseded and delivered
}

// checkHeads reads the rows of the heads that others wait for, and the remaining ones now and then. It returns the messages
// that NATS should be asked about.
func (c *lineChecker) checkHeads(ctx context.Context) (doubtful []*flight, err error) {
	var list []*flight
	now := time.Now()
	c.mu.Lock()
	for _, f := range c.flights {
		age := now.Sub(f.sentAt)
		if f.streamSeq.Load() != 0 && (f.isAwaited() && age > checkPause || age > lostAfter && now.Sub(f.checks.readAt) > lostAfter) {
			list = append(list, f)
		}
	}
	c.mu.Unlock()
	var superseded []*flight
	for chunk := range slices.Chunk(list, scanBatch) {
		seqs, generations := make([]int64, len(chunk)), make([]int, len(chunk))
		for i, f := range chunk {
			seqs[i], generations[i] = f.seq, f.generation
		}
		var awaiting []int64
		if err := c.db.ByIndex().QueryRow(ctx, c.cfg.Schema.SQL(line.SelectAwaiting), seqs, generations).Scan(&awaiting); err != nil {
			return nil, fmt.Errorf("read the events in flight: %w", err)
		}
		slices.Sort(awaiting)
		for _, f := range chunk {
			checks := &f.checks
			checks.readAt = now
			if _, awaits := slices.BinarySearch(awaiting, f.seq); !awaits && !checks.superseded {
				*checks = flightChecks{readAt: now, superseded: true}
				superseded = append(superseded, f)
			} else if (!awaits || f.isAwaited() && now.Sub(f.sentAt) > lostAfter) && now.After(checks.nextAsk) && len(doubtful) < maxAskedAtOnce {
				checks.pause = retry.Next(checks.pause, checkPause, lostAfter)
				checks.nextAsk = now.Add(checks.pause)
				doubtful = append(doubtful, f)
			}
		}
	}
	if len(superseded) > 0 {
		c.tell(func(n *lineNews) { n.superseded = append(n.superseded, superseded...) })
	}
	return doubtful, nil
}

// askNATS ends the messages that can bring no further outcome. Other loops report a NATS that fails.
func (c *lineChecker) askNATS(ctx context.Context, doubtful []*flight) {
	if len(doubtful) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, ackTimeout)
	defer cancel()
	var ended []*flight
	var lost []unsettledRow
	owners := map[string]meshtype.Durable{}
	for _, f := range doubtful {
		consumer, seq := f.line.key.Consumer, f.streamSeq.Load()
		owner, known := owners[consumer]
		if name := c.routes.subscription(consumer); !known && name != "" {
			owner, _, _ = engine.Of(c.m).Registry.Durable(ctx, c.m.Names.OwnerDurable(name))
			owners[consumer] = owner
		}
		switch {
		case f.checks.superseded && c.isOver(ctx, f, owner):
			ended = append(ended, f)
		case !f.checks.superseded && seq <= owner.AckFloor:
			lost = append(lost, unsettledRow{seq: f.seq, id: f.id, streamSeq: int64(seq), tracked: store.TrackRedeliver})
		}
	}
	// An outcome is stored before its message is acked.
	if len(ended)+len(lost) == 0 || c.awaitStoredOutcomes(ctx) != nil {
		return
	}
	c.tell(func(n *lineNews) { n.ended = append(n.ended, ended...) })
	c.mu.Lock()
	lost = slices.DeleteFunc(lost, func(u unsettledRow) bool { return c.flights[u.id] == nil })
	c.mu.Unlock()
	select {
	case <-ctx.Done():
	case c.reclaimer.lost <- lost:
	}
}

// isOver reports whether a superseded message was acked or deleted. NATS cannot tell of an ack while an older message is
// unacked, so a delivered message is given up after the claim timeout.
func (c *lineChecker) isOver(ctx context.Context, f *flight, owner meshtype.Durable) bool {
	seq := f.streamSeq.Load()
	if seq <= owner.Delivered && f.checks.deliveredAt.IsZero() {
		f.checks.deliveredAt = time.Now()
	}
	if seq <= owner.AckFloor || seq <= owner.Delivered && time.Since(f.checks.deliveredAt) > c.cfg.ClaimTimeout {
		return true
	}
	there, err := checkPresence(ctx, c.publisher.stream, &unsettledRow{id: f.id, streamSeq: int64(seq)})
	return err == nil && there != messagePresent
}
