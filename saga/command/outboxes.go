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
	"github.com/rs/zerolog"

	"jetmesh/internal/jsx/streamread"
	"jetmesh/internal/retry"
	"jetmesh/mesh"
)

// A command that was written in a transaction has a row in an outbox, which brings the command back if JetStream's store is lost. So
// the outbox must know that a command has ended. It is told by the sweeps, since they see every document: also that of an operator,
// who may not publish outcomes, of an executor that was killed a moment later, and of a program of the first release.

// outboxesKey is the header of the document that has the command's outboxes. Programs of the first release keep headers, and drop
// fields that they do not know.
const outboxesKey = "jetmesh.outboxes"

// withOutboxes is a document's headers with the given outboxes, and no others.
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

// outboxesOf reads the header. Each id becomes part of a subject.
func outboxesOf(header string) []string {
	return slices.DeleteFunc(strings.Fields(header), func(id string) bool { return uuid.Validate(id) != nil })
}

// standing tells how a command stands.
func standing(id, state string) mesh.Outcome {
	return mesh.Outcome{EventID: id, Code: "command", Postponed: true, Command: state}
}

// tell publishes outcomes to an outbox.
func (s store) tell(ctx context.Context, outbox string, outcomes []mesh.Outcome) error {
	data, err := mesh.OutcomeBatch{Instance: s.m.Instance(), Outcomes: outcomes}.Encode()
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
	toldAgain = 24 * time.Hour         // since its end, in which a sweep that begins tells of a command again
	newsMost  = 200_000                // that wait to be told; what comes then is told when a sweep begins again
	newsStep  = 1000                   // looked at together
	newsBatch = 100                    // told in one message, which fits the smallest max_payload
	newsPause = 100 * time.Millisecond // between messages, so that one has many commands when many end
)

// A teller tells outboxes how commands stand, in the order in which it heard of them.
type teller struct {
	s   store
	log zerolog.Logger

	mu      sync.Mutex
	news    []news
	telling uint64    // number of the first document of those that are told now; 0: none are
	dropped time.Time // when one was not noted, since too many wait
	more    chan struct{}
}

type news struct {
	seq       uint64 // of the document
	id, state string
	outboxes  []string
	unknown   bool // the document has the outboxes
}

func newTeller(s store, log zerolog.Logger) *teller {
	return &teller{s: s, log: log, more: make(chan struct{}, 1)}
}

// add notes what a message of the bucket says.
func (t *teller) add(id, state string, msg *streamread.Message) {
	n := news{seq: msg.Seq, id: id, state: state, outboxes: outboxesOf(msg.Header.Get(hdrOutboxes)), unknown: len(msg.Header.Values(hdrOutboxes)) == 0}
	if !n.unknown && len(n.outboxes) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.news) < newsMost {
		t.news = append(t.news, n)
	} else {
		t.dropped = time.Now()
	}
	select {
	case t.more <- struct{}{}:
	default:
	}
}

// next takes out the oldest ones, when those before were told.
func (t *teller) next() []news {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := min(len(t.news), newsStep)
	next := t.news[:n:n]
	if t.news = t.news[n:]; len(t.news) == 0 {
		t.news = nil
	}
	if t.telling = 0; n > 0 {
		t.telling = next[0].seq
	}
	return next
}

// told is the number up to which everything was told, if documents were noted up to the one of the number taken. While a sweep that begins
// would tell of some that were dropped, it is 0.
func (t *teller) told(taken uint64) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case time.Since(t.dropped) < toldAgain:
		return 0
	case t.telling > 0:
		return t.telling - 1
	case len(t.news) > 0:
		return t.news[0].seq - 1
	}
	return taken
}

// run tells until ctx ends.
func (t *teller) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.more:
		}
		for next := t.next(); len(next) > 0 && ctx.Err() == nil; next = t.next() {
			for b := retry.Start(newsPause, 10*time.Second); ; b.Wait(ctx) {
				err := t.tell(ctx, next)
				if err == nil || ctx.Err() != nil {
					break
				}
				if b.Pause > time.Second {
					logFault(t.log, err).Msg("cannot report finished commands to their outboxes, retrying")
				}
			}
			retry.Sleep(ctx, newsPause)
		}
	}
}

func (t *teller) tell(ctx context.Context, all []news) error {
	by := map[string][]mesh.Outcome{}
	for i := range all {
		n := &all[i]
		if n.unknown {
			c, _, err := t.s.get(ctx, n.id)
			if mesh.Unreachable(err) {
				return err
			}
			if err != nil && !errors.Is(err, ErrNotFound) {
				t.log.Debug().Err(err).Str("command_id", n.id).Msg("cannot read the command; its status is not reported to its outbox")
			}
			n.outboxes, n.unknown = c.Outboxes, false
		}
		for _, outbox := range n.outboxes {
			by[outbox] = append(by[outbox], standing(n.id, n.state))
		}
	}
	for outbox, outcomes := range by {
		for part := range slices.Chunk(outcomes, newsBatch) {
			if err := t.s.tell(ctx, outbox, part); err != nil {
				return err
			}
		}
	}
	return nil
}
