package relay

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"jetmesh/internal/obs/logging"
	"jetmesh/internal/pg/pgrights"
	"jetmesh/mesh"
)

// denied ends the session when the server denies an asynchronous operation of the relay: to publish, to pull
// outcomes, to ack them. Another relay, whose user may, can then take over; the rows stay as they are.
func (p *publisher) denied(e *mesh.PermissionError, end chan<- error) bool {
	names := p.s.m.Names
	switch {
	case e.Inbox:
	case p.giveUp(e.Subject):
	case slices.ContainsFunc(p.s.sources(), func(source string) bool {
		durable := names.OutcomesStream() + "." + names.OutcomesDurable(source)
		return e.Subject == "$JS.API.CONSUMER.MSG.NEXT."+durable || strings.HasPrefix(e.Subject, "$JS.ACK."+durable+".")
	}):
	default:
		return false
	}
	select {
	case end <- fmt.Errorf("outbox: %w", e):
	default: // it ends already
	}
	return true
}

// giveUp counts the outstanding publishes to a subject as failed: no ack will come. The batch of such a message
// is not stored, and nobody is told so if it was the last one.
func (p *publisher) giveUp(subject string) (any bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for msg := range p.byMsg {
		if msg.Subject == subject {
			p.take(msg)
			p.s.stats.publishErrors.Add(1)
			any = true
		}
	}
	for last, batch := range p.batches {
		if slices.ContainsFunc(batch, func(o outgoing) bool { return o.msg.Subject == subject }) {
			p.takeBatch(last)
			p.s.stats.publishErrors.Add(int64(len(batch)))
			any = true
		}
	}
	return any
}

// fault is a log entry about a retried operation: an error, with its subject, where it
// takes a person to mend the permissions, else of the given level.
func (r *Relay) fault(level zerolog.Level, err error) *zerolog.Event {
	if denied := (*mesh.PermissionError)(nil); errors.As(err, &denied) {
		return r.log.Error().Err(err).Str("subject", denied.Subject)
	}
	if level == zerolog.WarnLevel {
		return logging.Retry(r.log, err)
	}
	return r.log.WithLevel(level).Err(err)
}

// A denial is a right that Postgres or NATS refused.
type denial struct {
	text string
	at   time.Time
}

// denialLasts is longer than the pause between two starts, so a right that is still missing is denied again within it.
const denialLasts = 5 * time.Second

func (r *Relay) noteDenial(err error) {
	text := pgrights.Denied(err)
	if denied, ok := errors.AsType[*mesh.PermissionError](err); ok {
		text = denied.Error()
	}
	r.denial.Store(&denial{text, time.Now()})
}

// recentDenial names the right whose lack has restarted the relay within the last 5 s; "" if there is none.
func (r *Relay) recentDenial() string {
	if d := r.denial.Load(); d != nil && time.Since(d.at) < denialLasts {
		return d.text
	}
	return ""
}
