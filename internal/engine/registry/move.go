package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/check"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/message/bounds"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/text/setting"
	"jetmesh/mesh"
)

func moveCommand(mv mesh.Move) string {
	command := "jetmesh subs move " + mv.From + " " + mv.To
	if len(mv.Consumers) > 0 {
		command += " --subscribers " + strings.Join(mv.Consumers, ",")
	}
	return command
}

// MoveStore is the database side of a [mesh.Move]. Package outbox implements it for Operator.Move.
type MoveStore interface {
	// Target identifies the inbox to which the move copies inbox entries. A resumed move must have the same target.
	Target() string
	// Prepare is called while the subscriptions still run. An error refuses the move.
	Prepare(ctx context.Context, from meshtype.Durable, consumers []string) error
	// Stopped is called after the subscriptions have stopped.
	Stopped(ctx context.Context, consumers []string) error
	// Unsettled returns the stream sequences of the messages that are still to be handled.
	Unsettled(ctx context.Context, messages []meshtype.Delivered) ([]uint64, error)
}

// A movePlan is all that is needed to finish a move when the former durables are gone.
type movePlan struct {
	Consumers []string                 `json:"consumers"`
	From      plannedOwner             `json:"from"`
	To        plannedOwner             `json:"to"`
	Handled   map[string]ackedMessages `json:"handled"` // messages already acked at either subscription, by consumer
}

type plannedOwner struct {
	Checkpoint meshtype.Checkpoint `json:"floor"` // a checkpoint without consumers ends the subscription
	AckWait    time.Duration       `json:"ackWait"`
}

// MoveConsumers is the NATS side of outbox's Operator.Move.
func (reg *Registry) MoveConsumers(ctx context.Context, mv mesh.Move, store MoveStore) (done mesh.Moved, err error) {
	mv.Consumers = union(mv.Consumers, nil)
	mv.Wait = cmp.Or(mv.Wait, defaultStopWait)
	switch {
	case !bounds.ValidName(mv.To, bounds.MaxConsumer):
		return done, check.Errorf("to", "must be 1 to 64 of A-Z a-z 0-9 _ -, not %.80q", mv.To)
	case mv.From == mv.To:
		return done, check.Errorf("to", "must differ from %s, unless %s names its new database", mv.From, setting.Name("MoveOptions.ToInbox", "--to-inbox-url"))
	case mv.Wait < 0:
		return done, check.Errorf("wait", "must be positive, not %s", mv.Wait)
	}
	err = reg.runChange(ctx, moveCommand(mv), func(ctx context.Context, j *changeJournal) error {
		if j.Plan == nil {
			j.Inbox = cmp.Or(j.Inbox, store.Target())
			if j.Inbox != store.Target() {
				return refuseChange("the interrupted move copied notes to %s, this one to %s: nothing was moved; run it again with the right %s",
					j.Inbox, store.Target(), setting.Name("MoveOptions.ToInbox", "--to-inbox-url"))
			}
			from, to, err := reg.checkMove(ctx, mv, &done)
			if err != nil || done.Already {
				return err
			}
			mv.Consumers = done.Consumers
			if j.Plan, err = reg.planMove(ctx, j, mv, from, to, store); err != nil {
				return err
			}
			if err := reg.Checkpoints.Set(ctx, floors.ChangeJournal, j); err != nil {
				return err
			}
		}
		done.Consumers = j.Plan.Consumers
		for _, c := range done.Consumers {
			done.Unsettled += len(j.Plan.Handled[c].Except)
		}
		if j.Applied {
			return nil
		}
		if err := reg.applyMove(ctx, j.Plan); err != nil {
			return err
		}
		j.Applied = true
		return reg.Checkpoints.Set(ctx, floors.ChangeJournal, j)
	})
	return done, err
}

// MoveDatabase is the NATS side of a move that keeps the subscription's name. It calls prepare with the consumers while
// the subscription still runs, and stopped once its processes have stopped.
func (reg *Registry) MoveDatabase(ctx context.Context, mv mesh.Move, prepare, stopped func(context.Context, []string) error) (done mesh.Moved, err error) {
	switch {
	case len(mv.Consumers) > 0:
		return done, check.Errorf("consumers", "need another subscription to go to: give a name other than %s", mv.From)
	case mv.Wait < 0:
		return done, check.Errorf("wait", "must be positive, not %s", mv.Wait)
	}
	err = reg.runChange(ctx, moveCommand(mv), func(ctx context.Context, j *changeJournal) error {
		s, err := reg.Subscription(ctx, mv.From)
		if err != nil {
			return err
		}
		if s.Floor != nil && s.Floor.RenamedTo != "" {
			return refuseChange("subscription %s is now %s: use that name", s.Name, s.Floor.RenamedTo)
		}
		done.Consumers = s.Consumers
		if err := prepare(ctx, s.Consumers); err != nil {
			return err
		}
		if err := reg.halt(ctx, j, s); err != nil {
			return err
		}
		if s.Durable != nil {
			if _, err := reg.awaitStopped(ctx, s.Durable, cmp.Or(mv.Wait, defaultStopWait), false); err != nil {
				return err
			}
		}
		return stopped(ctx, s.Consumers)
	})
	return done, err
}

// checkMove looks up and validates both subscriptions. It sets done.Consumers, and done.Already if they have already
// moved.
func (reg *Registry) checkMove(ctx context.Context, mv mesh.Move, done *mesh.Moved) (from, to meshtype.SubscriptionState, err error) {
	if from, err = reg.Subscription(ctx, mv.From); err != nil {
		return from, to, err
	}
	if to, err = reg.Subscription(ctx, mv.To); errors.Is(err, mesh.ErrNoSubscription) || err == nil && to.Durable == nil && to.Floor.RenamedTo != "" {
		to = meshtype.SubscriptionState{Name: mv.To, Kind: meshtype.KindOwner}
		err = nil
	}
	done.Consumers = mv.Consumers
	if len(mv.Consumers) == 0 {
		done.Consumers = from.Consumers
	}
	switch foreign := except(done.Consumers, from.Consumers); {
	case err != nil:
	case to.Durable != nil && len(except(done.Consumers, to.Consumers)) == 0:
		done.Already = true
	case from.Durable == nil && from.Floor.RenamedTo != "":
		err = refuseChange("subscription %s is now %s: use that name", from.Name, from.Floor.RenamedTo)
	case from.Durable == nil:
		err = refuseChange("subscription %s was removed: start one of its processes, then move its consumers", from.Name)
	case len(foreign) > 0:
		err = check.Errorf("consumers", "must be among those of %s (%s), not %.200q", from.Name, strings.Join(from.Consumers, ", "), strings.Join(foreign, ","))
	case to.Durable == nil && to.Floor != nil:
		err = refuseChange("a subscription %s was removed and has left its checkpoint: choose another name, or run `jetmesh subs rm %[1]s --forget`", to.Name)
	case to.Durable != nil && from.Durable.Ordered && !to.Durable.Ordered:
		err = refuseChange("%s is ordered and %s is not: run `jetmesh subs set %[2]s --ordered` first", from.Name, to.Name)
	}
	return from, to, err
}

// planMove stops both subscriptions and computes where each will resume.
func (reg *Registry) planMove(ctx context.Context, j *changeJournal, mv mesh.Move, from, to meshtype.SubscriptionState, store MoveStore) (*movePlan, error) {
	if err := store.Prepare(ctx, *from.Durable, mv.Consumers); err != nil {
		return nil, err
	}
	if err := reg.halt(ctx, j, from); err != nil {
		return nil, err
	}
	if to.Durable == nil {
		j.Pauses[to.Name] = j.Pauses[from.Name]
	}
	if err := reg.halt(ctx, j, to); err != nil {
		return nil, err
	}
	var stopped []*jetstream.ConsumerInfo
	for _, d := range []*meshtype.Durable{from.Durable, to.Durable} {
		if d == nil {
			continue
		}
		info, err := reg.awaitStopped(ctx, d, mv.Wait, true)
		if err != nil {
			return nil, err
		}
		stopped = append(stopped, info)
	}
	if err := store.Stopped(ctx, mv.Consumers); err != nil {
		return nil, err
	}
	p := &movePlan{Consumers: mv.Consumers, Handled: map[string]ackedMessages{}}
	for _, info := range stopped {
		if err := reg.findHandled(ctx, info, store, p.Handled); err != nil {
			return nil, err
		}
	}
	var err error
	if p.From, err = reg.planOwner(ctx, from, except(from.Consumers, mv.Consumers), stopped[0].Config, p.Handled); err != nil {
		return nil, err
	}
	// A new subscription has the settings of the former owner.
	if p.To, err = reg.planOwner(ctx, to, union(to.Consumers, mv.Consumers), stopped[len(stopped)-1].Config, p.Handled); err != nil {
		return nil, err
	}
	if len(p.From.Checkpoint.Consumers) == 0 {
		for _, r := range append(p.From.Checkpoint.Renames, meshtype.Rename{From: from.Name, At: reg.bus.Now()}) {
			if r.From != to.Name && !slices.ContainsFunc(p.To.Checkpoint.Renames, func(known meshtype.Rename) bool { return known.From == r.From }) {
				p.To.Checkpoint.Renames = append(p.To.Checkpoint.Renames, r)
			}
		}
	}
	return p, reg.checkPlanSize(p, from.Name)
}

// findHandled records, for each consumer of a stopped durable, which messages were acked.
func (reg *Registry) findHandled(ctx context.Context, info *jetstream.ConsumerInfo, store MoveStore, into map[string]ackedMessages) error {
	d, _ := DurableOf(info)
	a, err := reg.Assignment(ctx, d.Subscription)
	if err != nil {
		return err
	}
	stream, err := reg.bus.Events(ctx)
	if err != nil {
		return err
	}
	for _, consumer := range d.Consumers {
		h := ackedMessages{UpTo: d.Delivered, At: info.TimeStamp}
		// An earlier move may have left acked messages to skip that the durable has not reached yet.
		if earlier := a.Handled[consumer]; earlier.UpTo > h.UpTo && earlier.UpTo <= stream.CachedInfo().State.LastSeq && earlier.At.After(natsconn.FirstCreated(stream.CachedInfo())) {
			h.UpTo = earlier.UpTo
			h.Except = slices.DeleteFunc(earlier.Except, func(seq uint64) bool { return seq <= d.Delivered })
		}
		if d.AckPending > 0 { // the server does not say which messages are unacked
			for _, filter := range reg.filtersFor(d.Subscription, consumer) {
				open, err := reg.findUnsettled(ctx, d, filter, store)
				if err != nil {
					return err
				}
				h.Except = append(h.Except, open...)
			}
		}
		slices.Sort(h.Except)
		into[consumer] = h
	}
	return nil
}

// filtersFor match the messages of one consumer that a subscription gets.
func (reg *Registry) filtersFor(subscription, consumer string) []string {
	return []string{reg.bus.Names.ConsumerFilter(consumer), reg.bus.Names.ReplaySubject(subscription, consumer, ">")}
}

func (reg *Registry) findUnsettled(ctx context.Context, d meshtype.Durable, filter string, store MoveStore) (open []uint64, err error) {
	const maxBatch = 5000 // the most messages held in memory at once
	source := streamread.Source{JS: reg.bus.JS, Stream: reg.bus.Names.EventsStream(), Subject: filter, HeadersOnly: true}
	for next := d.AckFloor + 1; ; {
		var batch []meshtype.Delivered
		err := source.Between(ctx, next, d.Delivered+1, func(msg *streamread.Message) bool {
			if e, err := mesh.ParseMessage(msg.Header, msg.Data); err == nil {
				batch = append(batch, meshtype.Delivered{Source: e.Source, EventID: e.ID, Generation: e.Generation, StreamSeq: msg.Seq})
			}
			next = msg.Seq + 1
			return len(batch) < maxBatch
		})
		if err != nil {
			return nil, fmt.Errorf("mesh: read the messages of %s: %w", d.Subscription, err)
		}
		if len(batch) == 0 {
			return open, nil
		}
		found, err := store.Unsettled(ctx, batch)
		if err != nil {
			return nil, err
		}
		open = append(open, found...)
	}
}

// planOwner places a subscription before the first message that one of its consumers needs.
func (reg *Registry) planOwner(ctx context.Context, s meshtype.SubscriptionState, consumers []string, like jetstream.ConsumerConfig, done map[string]ackedMessages) (plannedOwner, error) {
	stream, err := reg.bus.Events(ctx)
	if err != nil {
		return plannedOwner{}, err
	}
	info := stream.CachedInfo()
	f := meshtype.Checkpoint{
		Subscription: s.Name, Kind: meshtype.KindOwner, Consumers: consumers, Ordered: OrderOf(like).Ordered, OrderSet: OrderOf(like).Set, FairBy: FairBy(like),
		StreamCreated: info.Created, Seq: info.State.LastSeq, At: info.TimeStamp, PausedUntil: reg.bus.Now().Add(meshtype.MaxPause).UTC(),
	}
	if s.Floor != nil {
		f.Renames = s.Floor.Renames
	}
	for _, consumer := range consumers {
		h := done[consumer]
		if len(h.Except) > 0 {
			f.Seq = min(f.Seq, h.Except[0]-1)
		}
		for _, filter := range reg.filtersFor(s.Name, consumer) {
			switch msg, err := streamread.Head(ctx, stream, h.UpTo+1, jetstream.WithGetMsgSubject(filter)); {
			case err == nil:
				f.Seq = min(f.Seq, msg.Sequence-1)
			case !errors.Is(err, jetstream.ErrMsgNotFound):
				return plannedOwner{}, fmt.Errorf("mesh: look for the next event of consumer %s: %w", consumer, err)
			}
		}
	}
	return plannedOwner{f, like.AckWait}, nil
}
