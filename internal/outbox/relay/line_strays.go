package relay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/clockskew"
	"jetmesh/internal/engine"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/roster"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/outbox/line"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// A stray is a line's message that no row waits for any more, while a handler may still run on it. Its line sends nothing
// until it has ended. There are three kinds:
//
//   - Postgres has changed servers, and the row is to be sent again.
//   - The database has lost the row: the event has vanished. Its retry may be a copy of the message.
//   - NATS has lost the message, and a process reports that its handler still runs.
//
// The checkpoint passes the first two kinds on to the next session.
type stray struct {
	key        line.Key
	eventID    string
	streamSeq  uint64 // 0 if NATS has lost the message
	generation int
	isCopy     bool // see [settler.copyMessage]

	answered    bool      // its process has stored an outcome; the mutex of strays guards it
	deliveredAt time.Time // since when it is known to be delivered; only the check uses it
}

// strays are the strays of a session.
type strays struct {
	mu      sync.Mutex
	byLine  map[line.Key][]*stray
	byEvent map[string][]*stray
}

const (
	maxStrays = 5000 // their sequences must fit into a durable's metadata
	// runsReportedIn is how long processes need to report their running handlers to a NATS that has come back.
	runsReportedIn = roster.RunningAfter + roster.RunReportInterval + time.Second
)

func strayOf(e *mesh.Event, streamSeq uint64, isCopy bool) *stray {
	return &stray{key: line.KeyOf(e), eventID: e.ID, streamSeq: streamSeq, generation: e.Generation, isCopy: isCopy}
}

func (all *strays) add(s *stray) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byLine == nil {
		all.byLine, all.byEvent = map[line.Key][]*stray{}, map[string][]*stray{}
	}
	all.byLine[s.key] = append(all.byLine[s.key], s)
	all.byEvent[s.eventID] = append(all.byEvent[s.eventID], s)
}

func (all *strays) removeLocked(s *stray) {
	without(all.byLine, s.key, s)
	without(all.byEvent, s.eventID, s)
}

func without[K comparable](index map[K][]*stray, key K, s *stray) {
	index[key] = slices.DeleteFunc(slices.Clone(index[key]), func(other *stray) bool { return other == s })
	if len(index[key]) == 0 {
		delete(index, key)
	}
}

// hold reports whether a line must wait.
func (all *strays) hold(key line.Key) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	return len(all.byLine[key]) > 0
}

func (all *strays) list() (list []*stray) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, ofLine := range all.byLine {
		list = append(list, ofLine...)
	}
	return list
}

// sequences returns the strays for the checkpoint.
func (all *strays) sequences() (seqs []uint64) {
	for _, s := range all.list() {
		if s.streamSeq != 0 {
			seqs = append(seqs, s.streamSeq)
		}
	}
	slices.Sort(seqs)
	return seqs[max(len(seqs)-maxStrays, 0):]
}

// answered ends the strays that have an outcome, and returns their lines. A handler may outlive its timeout, and a
// retry may follow a failure, so the check decides about those.
func (all *strays) answered(got []outcomeMsg) (freed []line.Key) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if len(all.byEvent) == 0 {
		return nil
	}
	for _, a := range got {
		for i := range a.batch.Outcomes {
			o := &a.batch.Outcomes[i]
			for _, s := range all.byEvent[o.EventID] {
				if o.Working != nil || o.Command != "" || o.Code == mesh.CodeTimeout || s.streamSeq != 0 && s.streamSeq != o.StreamSeq {
					continue
				}
				s.answered = true
				if s.streamSeq == 0 || kindOf(o) != answerRetries {
					all.removeLocked(s)
					freed = append(freed, s.key)
				}
			}
		}
	}
	return freed
}

// selectResent selects the messages that the rows of the consumers $1 have given up, above the ack floors $2.
const selectResent = `
select array(select o.stream_seq from {{schema}}.outbox o where o.tracked_status = 'redeliver' and o.status = 'dispatching'
	and o.stream_seq > ($2::bigint[])[array_position($1::text[], o.consumer)] order by o.seq limit $3)`

// findStrays returns the unacked messages of ordered owners that a recovery has left without a row that waits for them.
func (r *recovery) findStrays(ctx context.Context, owners []meshtype.Durable, sent sentMessages) (seqs []uint64, err error) {
	var consumers []string
	var floors []int64
	for _, d := range owners {
		for _, consumer := range d.Consumers {
			if d.Ordered && d.Lag() > 0 {
				consumers = append(consumers, consumer)
				floors = append(floors, int64(d.AckFloor))
			}
		}
	}
	if len(consumers) == 0 {
		return nil, nil
	}
	if err := r.db.ByIndex().QueryRow(ctx, r.cfg.Schema.SQL(selectResent), consumers, floors, maxStrays).Scan(&seqs); err != nil {
		return nil, fmt.Errorf("look for the messages of events that are sent again: %w", err)
	}
	for _, m := range sent.vanished {
		if i := slices.Index(consumers, m.consumer); i >= 0 && m.streamSeq > floors[i] {
			seqs = append(seqs, uint64(m.streamSeq))
		}
	}
	return seqs, nil
}

// loadStrays reads the messages with these sequences. It must run before any outcome is applied.
func (r *recovery) loadStrays(ctx context.Context, stream jetstream.Stream, seqs []uint64) error {
	seqs = slices.Compact(slices.Sorted(slices.Values(seqs)))
	seqs = seqs[max(len(seqs)-maxStrays, 0):] // the older ones are less likely to be unacked
	reads, reading := errgroup.WithContext(ctx)
	reads.SetLimit(replayConcurrency)
	for _, seq := range seqs {
		reads.Go(func() error {
			raw, err := streamread.Head(reading, stream, seq)
			if errors.Is(err, jetstream.ErrMsgNotFound) {
				return nil
			}
			if err != nil {
				return err
			}
			e, err := mesh.ParseMessage(raw.Header, raw.Data)
			if _, own := r.ownMessage(raw); own && err == nil && line.Joins(&e) {
				r.strays.add(strayOf(&e, seq, raw.Header.Get(wire.HeaderNoRow) != ""))
			}
			return nil
		})
	}
	if err := reads.Wait(); err != nil {
		return fmt.Errorf("read the messages that no row waits for: %w", err)
	}
	return nil
}

// awaitLostRuns finds the handlers that still run on messages that NATS has lost. No line may send before it returns.
func (c *lineChecker) awaitLostRuns(ctx context.Context) {
	lostAt := c.messagesLostAt
	if lostAt.IsZero() || retry.Sleep(ctx, runsReportedIn-c.m.Now().Sub(lostAt)) != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxOpeningWait)
	defer cancel()
	var running map[line.Key][]roster.Run
	if c.awaitNATS(ctx, func() (err error) { running, err = c.runningLines(ctx); return err }) != nil {
		return
	}
	c.messagesLostAt = time.Time{}
	for key, runs := range running {
		for _, run := range runs {
			if run.Since.Before(lostAt.Add(clockskew.Processes)) {
				c.strays.add(&stray{key: key, eventID: run.EventID})
				c.messagesLostAt = lostAt // for the next session
			}
		}
	}
}

// runningLines returns the long runs that processes report. A run names no consumer, so it stands for all of its subscription.
func (c *lineChecker) runningLines(ctx context.Context) (map[line.Key][]roster.Run, error) {
	processes, err := engine.Of(c.m).Registry.Processes(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the running handlers: %w", err)
	}
	running := map[line.Key][]roster.Run{}
	for i, p := range processes {
		for _, run := range roster.Runs(processes[i:i+1], c.m.Now()) {
			if sub := p.Subscription(run.Subscription); sub != nil {
				for consumer := range sub.Routes {
					key := line.Key{Consumer: consumer, AggregateType: run.AggregateType, AggregateID: run.AggregateID}
					running[key] = append(running[key], run)
				}
			}
		}
	}
	return running, nil
}

// straysLoop runs the check. Other loops report a NATS that fails.
func (c *lineChecker) straysLoop(ctx context.Context) error {
	for pause := checkPause; retry.Sleep(ctx, pause) == nil; {
		began := time.Now()
		if err := c.checkStrays(ctx); err != nil {
			c.log.Debug().Err(err).Msg("cannot check the messages that no row waits for")
		}
		pause = max(checkPause, time.Since(began))
	}
	return nil
}

// checkStrays ends the strays that will bring no outcome.
func (c *lineChecker) checkStrays(ctx context.Context) error {
	list := c.strays.list()
	if len(list) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lostAfter)
	defer cancel()
	running, err := c.runningLines(ctx)
	if err != nil {
		return err
	}
	var ended []*stray
	owners := map[string]meshtype.Durable{}
	for _, s := range list {
		name := c.routes.subscription(s.key.Consumer)
		owner, known := owners[name]
		if !known && name != "" {
			if owner, _, err = engine.Of(c.m).Registry.Durable(ctx, c.m.Names.OwnerDurable(name)); err != nil {
				return err
			}
			owners[name] = owner
		}
		mayRun := slices.ContainsFunc(running[s.key], func(run roster.Run) bool { return run.EventID == s.eventID })
		if s.streamSeq != 0 {
			if mayRun, err = c.mayRun(ctx, s, owner, len(running[s.key]) > 0); err != nil {
				return err
			}
		}
		if !mayRun {
			ended = append(ended, s)
		}
	}
	if len(ended) == 0 {
		return nil
	}
	if err := c.awaitStoredOutcomes(ctx); err != nil { // one may leave a copy in its message's place
		return err
	}
	for _, s := range ended {
		c.strays.mu.Lock()
		c.strays.removeLocked(s)
		c.strays.mu.Unlock()
		c.tell(func(n *lineNews) { n.woken = append(n.woken, s.key) })
	}
	return nil
}

// mayRun reports whether a handler may yet run on a stray in the stream. NATS cannot tell of an ack while an older message
// is unacked. But a process starts or hands back a message within AckWait, and reports a long run.
func (c *lineChecker) mayRun(ctx context.Context, s *stray, owner meshtype.Durable, runs bool) (bool, error) {
	if !owner.Ordered || owner.Lag() == 0 || s.streamSeq <= owner.AckFloor {
		return false, nil
	}
	if s.streamSeq > owner.Delivered {
		return true, nil
	}
	if s.deliveredAt.IsZero() {
		s.deliveredAt = time.Now()
	}
	c.strays.mu.Lock()
	answered := s.answered
	c.strays.mu.Unlock()
	if !answered && (runs || time.Since(s.deliveredAt) < max(2*owner.AckWait, runsReportedIn)) {
		return true, nil
	}
	rec, _, err := engine.Of(c.m).Ledger.Record(ctx, owner.Subscription, s.eventID)
	return rec != nil && rec.Generation == s.generation && rec.Status == meshtype.RecordFailed && !rec.Exhausted && (s.isCopy || !rec.WaitsInOutbox), err
}
