package command

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rs/zerolog"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/wire"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/retry"
)

// A command that was written in a transaction has a row in an outbox, which recreates the command if JetStream's store
// is lost. So the outbox must learn when the command has settled. The sweeps report this, because they see every write:
// including those of operators (who may not publish outcomes), and of executors that were killed right afterwards.

const outboxesKey = wire.CommandOutboxes

// withOutboxes returns headers with the list of outboxes replaced. It does not modify its argument.
func withOutboxes(headers map[string]string, outboxes []string) map[string]string {
	if _, has := headers[outboxesKey]; !has && len(outboxes) == 0 {
		return headers
	}
	headers = maps.Clone(headers)
	delete(headers, outboxesKey)
	if len(outboxes) > 0 {
		if headers == nil {
			headers = map[string]string{}
		}
		headers[outboxesKey] = strings.Join(outboxes, " ")
	}
	if len(headers) == 0 {
		return nil
	}
	return headers
}

// outboxesOf parses a list of outbox ids. It drops ids that are not UUIDs, because each id becomes part of a subject.
func outboxesOf(header string) []string {
	return slices.DeleteFunc(strings.Fields(header), func(id string) bool { return uuid.Validate(id) != nil })
}

// statusOutcome returns the outcome that reports a command's state to its outbox.
// expires is zero unless the command was skipped.
func statusOutcome(id, state string, expires time.Time) wire.Outcome {
	return wire.Outcome{EventID: id, Code: "command", Postponed: true, Command: state, CommandExpires: expires}
}

// publishOutcomes publishes outcomes to an outbox.
func (s store) publishOutcomes(ctx context.Context, outbox string, outcomes []wire.Outcome) error {
	data, err := wire.OutcomeBatch{Instance: s.m.Instance(), Outcomes: outcomes}.Encode()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	if _, err := s.m.JetStream().PublishMsg(ctx, &nats.Msg{Subject: s.m.Names.OutcomeSubject(outbox), Data: data}); err != nil {
		return fmt.Errorf("command: report to outbox %s the status of %d commands: %w", outbox, len(outcomes), err)
	}
	return nil
}

const (
	// A new sweep repeats the reports of commands that settled within this time.
	reportWindow     = 24 * time.Hour
	maxQueuedReports = 200_000                // above this queue length, reports are dropped until a new sweep starts
	reportPageSize   = 1000                   // reports taken from the queue at once
	reportBatchSize  = 100                    // reports per message; fits the smallest max_payload
	reportPause      = 100 * time.Millisecond // delay between pages, so that reports gather into full messages
)

// A reporter reports the states of commands to their outboxes, in the order of the bucket's writes.
type reporter struct {
	store store
	log   zerolog.Logger

	mu          sync.Mutex
	queue       []statusReport
	inFlightSeq uint64    // stream sequence of the first report being published; 0 if none is
	droppedAt   time.Time // when a report was last dropped because the queue was full
	wake        chan struct{}
}

type statusReport struct {
	seq         uint64 // stream sequence of the command's document
	id, state   string
	expires     time.Time // of a skipped command
	outboxes    []string
	needsLookup bool // the message has no outboxes header, so the document must be read
}

func newReporter(s store, log zerolog.Logger) *reporter {
	return &reporter{store: s, log: log, wake: make(chan struct{}, 1)}
}

// add queues a report for a message of the bucket, unless the command is known to have no outbox.
func (t *reporter) add(id, state string, msg *streamread.Message) {
	n := statusReport{seq: msg.Seq, id: id, state: state, outboxes: outboxesOf(msg.Header.Get(hdrOutboxes)), needsLookup: len(msg.Header.Values(hdrOutboxes)) == 0}
	if !n.needsLookup && len(n.outboxes) == 0 {
		return
	}
	if i, _ := parseIndex(msg.Header); i.status == StatusSkipped {
		ttl, _ := time.ParseDuration(msg.Header.Get(jetstream.MsgTTLHeader)) // every settled command has one
		n.expires = msg.Time.Add(ttl)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.queue) < maxQueuedReports {
		t.queue = append(t.queue, n)
	} else {
		t.droppedAt = time.Now()
	}
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// next removes and returns the oldest page of reports. Call it only after the previous page was published.
func (t *reporter) next() []statusReport {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := min(len(t.queue), reportPageSize)
	next := t.queue[:n:n]
	t.queue = t.queue[n:]
	if len(t.queue) == 0 {
		t.queue = nil
	}
	t.inFlightSeq = 0
	if n > 0 {
		t.inFlightSeq = next[0].seq
	}
	return next
}

// reportedSeq returns the stream sequence up to which all reports were published; lastSeq is the last sequence that the
// sweep has read. It returns 0 while a dropped report is recent enough for a new sweep to repeat it.
func (t *reporter) reportedSeq(lastSeq uint64) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case time.Since(t.droppedAt) < reportWindow:
		return 0
	case t.inFlightSeq > 0:
		return t.inFlightSeq - 1
	case len(t.queue) > 0:
		return t.queue[0].seq - 1
	}
	return lastSeq
}

// run publishes queued reports until ctx ends.
func (t *reporter) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.wake:
		}
		for next := t.next(); len(next) > 0 && ctx.Err() == nil; next = t.next() {
			for b := retry.Start(reportPause, 10*time.Second); ; b.Wait(ctx) {
				err := t.publish(ctx, next)
				if err == nil || ctx.Err() != nil {
					break
				}
				if b.Pause > time.Second {
					bus.LogFault(t.log, err).Msg("cannot report finished commands to their outboxes, retrying")
				}
			}
			retry.Sleep(ctx, reportPause)
		}
	}
}

func (t *reporter) publish(ctx context.Context, all []statusReport) error {
	by := map[string][]wire.Outcome{}
	for i := range all {
		n := &all[i]
		if n.needsLookup {
			c, _, err := t.store.get(ctx, n.id)
			if bus.Unreachable(err) {
				return err
			}
			if err != nil && !errors.Is(err, ErrNotFound) {
				t.log.Debug().Err(err).Str("command_id", n.id).Msg("cannot read the command; its status is not reported to its outbox")
			}
			n.outboxes = c.Outboxes
			n.needsLookup = false
		}
		for _, outbox := range n.outboxes {
			by[outbox] = append(by[outbox], statusOutcome(n.id, n.state, n.expires))
		}
	}
	for outbox, outcomes := range by {
		for part := range slices.Chunk(outcomes, reportBatchSize) {
			if err := t.store.publishOutcomes(ctx, outbox, part); err != nil {
				return err
			}
		}
	}
	return nil
}
