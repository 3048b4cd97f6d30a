package consume

import (
	"context"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"jetmesh/internal/engine/wire"
	"jetmesh/internal/message/cloudevent"
	"jetmesh/mesh"
)

// A run is a message with several events of an aggregate. Each event gets a delivery of its own once the previous one has
// succeeded. Their outcomes are stored together, so the relay sees either the whole result or none. The events without an
// outcome stay in their rows, and the relay sends them again.
type run struct {
	rest      []cloudevent.Part
	began     time.Time
	succeeded []wire.Outcome
	bytes     int    // of succeeded, when encoded
	inbox     string // that all outcomes share; see [batchKey]
}

const (
	successBytes = 150 // of a success without a note or earlier failures
	maxRunBytes  = 16 << 10
)

// parse reads the message's event, or the first of its run.
func (a *facts) parse() (err error) {
	header, data := a.msg.Headers(), a.msg.Data()
	if parts, _ := cloudevent.ParseRun(header, data); parts != nil { // ParseMessage reports the error
		a.run = &run{rest: parts[1:], began: time.Now()}
		header, data = parts[0].Header, parts[0].Data
	}
	a.event, err = mesh.ParseMessage(header, data)
	return err
}

// lacksRun reports whether the message stands in for a run that was too large for a leaf node's link. Its events may fit.
func (a *facts) lacksRun() bool {
	return a.run == nil && a.msg.Headers().Get(cloudevent.HdrRun) != ""
}

// fitsRun reports whether a carried event's outcome can be stored with the earlier ones.
func (a *facts) fitsRun() bool { return !a.isCarried || a.onceInboxName() == a.run.inbox }

// isFollowed reports whether a later event of the aggregate waits for this one.
func (a *facts) isFollowed() bool { return a.line.followed || a.run != nil && len(a.run.rest) > 0 }

// continueRun queues the run's next event after a success, and reports whether it did.
func (d *delivery) continueRun(ctx context.Context, s settlement) bool {
	run := d.run
	bytes := run.bytes + successBytes + s.outcome.MaxSize() - new(wire.Outcome).MaxSize()
	succeeded := s.source != "" && s.outcome.Succeeded()
	if !succeeded || len(run.rest) == 0 || bytes > maxRunBytes || time.Since(run.began) > wire.MaxRunTime || d.mayHaveBeenTaken() || d.abandoned.Load() || ctx.Err() != nil {
		return false
	}
	part := run.rest[0]
	next := &delivery{
		facts: facts{sub: d.sub, names: d.names, instance: d.instance, meta: d.meta, line: d.line, run: run, isCarried: true, startedAt: time.Now()},
		r:     d.r, readAt: d.readAt, interruptions: d.interruptions, incarnation: d.incarnation, streamCreated: d.streamCreated,
	}
	next.meta.NumDelivered = 1 // an earlier delivery has started no event but the first
	next.msg.nc = d.msg.nc
	next.msg.raw = &nats.Msg{Subject: part.Subject, Header: part.Header, Data: part.Data, Reply: d.msg.raw.Reply, Sub: d.msg.raw.Sub}
	next.memory = d.memory
	var err error
	if next.event, err = mesh.ParseMessage(part.Header, part.Data); err != nil {
		return false // it becomes a dead letter once it is sent by itself
	}

	slots := &d.r.slots
	slots.mu.Lock()
	if slots.stopped {
		slots.mu.Unlock()
		return false
	}
	run.rest = run.rest[1:]
	run.succeeded = append(run.succeeded, s.outcome)
	run.bytes = bytes
	if !d.isCarried {
		run.inbox = s.inbox
	}
	// The slot that d is about to release starts it.
	t := slots.waiting.tenant(d.share.tenant.name)
	next.share.tenant = t
	slots.waiting.change(t, func() { t.waiting = slices.Insert(t.waiting, 0, next) })
	slots.keepAliveLocked(next)
	slots.mu.Unlock()
	slots.forget(d)
	return true
}

// endRun adds the earlier successes to the settlement of a carried event. Their message must not come back, so it is acked
// even if this event has no outcome.
func (a *facts) endRun(s settlement) settlement {
	s.earlier = a.run.succeeded
	s.inbox = a.run.inbox
	if s.source == "" {
		last := len(s.earlier) - 1
		s.source = a.event.Source
		s.outcome = s.earlier[last]
		s.earlier = s.earlier[:last]
		s.answer = (*message).Ack
	}
	return s
}
