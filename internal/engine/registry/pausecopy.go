package registry

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/engine/taps"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/webhooks/hookstream"
	"jetmesh/mesh"
)

// A Pause is an operator's pause, with all that is needed to set it in an empty store. Postgres holds its JSON.
type Pause struct {
	Subscription string    `json:"subscription"`
	Kind         string    `json:"kind"`
	Consumers    []string  `json:"consumers"`
	Until        time.Time `json:"until"`
	By           string    `json:"by,omitempty"`

	Revision uint64 `json:"-"` // of the document that holds the pause
}

// Pauses lists the pauses that are in force. It leaves out the pause with which a change, such as a move, stops a
// subscription: only the change's journal ends that, and a lost store has no journal.
func (reg *Registry) Pauses(ctx context.Context) (list []Pause, err error) {
	var all []Pause
	err = reg.Checkpoints.All(ctx, "*", func(key string, data []byte, revision uint64) {
		var f meshtype.Checkpoint
		if !strings.HasPrefix(key, string(floors.Topics)) && json.Unmarshal(data, &f) == nil && f.RenamedTo == "" {
			all = append(all, Pause{f.Subscription, f.Kind, f.Consumers, f.PausedUntil, f.PausedBy, revision})
		}
	})
	if err != nil {
		return nil, err
	}
	err = reg.Checkpoints.All(ctx, floors.Queue.Key("*"), func(key string, data []byte, revision uint64) {
		var q meshtype.Queue
		if json.Unmarshal(data, &q) == nil {
			all = append(all, Pause{strings.TrimPrefix(key, string(floors.Queue)), meshtype.KindQueue, q.Consumers, q.PausedUntil, "", revision})
		}
	})
	if err != nil {
		return nil, err
	}
	var journal changeJournal
	if _, _, err := reg.Checkpoints.Load(ctx, floors.ChangeJournal, &journal); err != nil {
		return nil, err
	}
	for _, p := range all {
		if afterwards, halted := journal.Pauses[p.Subscription]; halted {
			p.Until = afterwards
		}
		if p.Until.After(reg.bus.Now()) {
			list = append(list, p)
		}
	}
	return list, nil
}

// RestorePause sets a pause that NATS has lost, unless the subscription has another. It needs only the bucket of
// checkpoints. A subscription without a durable gets a checkpoint without a position, so its durable begins paused.
func (reg *Registry) RestorePause(ctx context.Context, p Pause) error {
	var err error
	if p.Kind == meshtype.KindQueue || p.Kind == taps.FormerKind && strings.HasPrefix(p.Subscription, hookstream.QueuePrefix) { // a copy from before the upgrade
		_, err = kv.Change(ctx, reg.Checkpoints.Bucket, floors.Queue.Key(p.Subscription), func(q *meshtype.Queue, found bool) bool {
			if q.PausedUntil.After(reg.bus.Now()) {
				return false
			}
			if !found {
				q.Consumers = p.Consumers
			}
			q.PausedUntil = p.Until
			return true
		})
	} else {
		err = reg.restoreDurablePause(ctx, p)
	}
	if err != nil {
		return err
	}
	return reg.notePauseDecision(ctx, p.Subscription)
}

func (reg *Registry) restoreDurablePause(ctx context.Context, p Pause) error {
	durable := reg.bus.Names.OwnerDurable(p.Subscription)
	if p.Kind == taps.FormerKind { // a copy from before the upgrade
		p.Consumers = slices.Clone(p.Consumers)
		for i, source := range p.Consumers {
			p.Consumers[i] = taps.Consumer(p.Subscription, source)
		}
	}
	f, err := kv.Change(ctx, reg.Checkpoints.Bucket, durable, func(f *meshtype.Checkpoint, found bool) bool {
		if f.RenamedTo != "" || f.PausedUntil.After(reg.bus.Now()) {
			return false
		}
		if !found {
			*f = meshtype.Checkpoint{Subscription: p.Subscription, Kind: meshtype.KindOwner, Consumers: p.Consumers}
		}
		f.PausedUntil = p.Until
		f.PausedBy = p.By
		return true
	})
	if err != nil {
		return err
	}
	_, exists, err := reg.Durable(ctx, durable)
	if exists {
		_, err = reg.applyPause(ctx, durable, f.PausedUntil)
	}
	if errors.Is(err, jetstream.ErrStreamNotFound) || errors.Is(err, mesh.ErrNoSubscription) {
		return nil
	}
	return err
}

// acceptLostPause notes the resume of a subscription that has no pause. NATS may have lost one.
func (reg *Registry) acceptLostPause(ctx context.Context, name string) {
	if err := reg.notePauseDecision(ctx, name); err != nil {
		reg.bus.Log.Debug().Err(err).Msg("cannot note the resume; the alert of a lost pause would stay")
	}
}

// PauseDecisions says when each subscription got its lost pause back, or was resumed without a pause. An earlier copy of
// its pause is void, in whichever outbox it lies.
func (reg *Registry) PauseDecisions(ctx context.Context) (decided map[string]time.Time, err error) {
	_, _, err = reg.Checkpoints.Load(ctx, floors.PauseDecisions, &decided)
	return decided, err
}

// notePauseDecision also forgets the decisions that are older than any pause.
func (reg *Registry) notePauseDecision(ctx context.Context, name string) error {
	now := reg.bus.Now().UTC()
	_, err := kv.Change(ctx, reg.Checkpoints.Bucket, floors.PauseDecisions, func(decided *map[string]time.Time, _ bool) bool {
		if *decided == nil {
			*decided = map[string]time.Time{}
		}
		maps.DeleteFunc(*decided, func(_ string, at time.Time) bool { return now.Sub(at) > meshtype.MaxPause })
		(*decided)[name] = now
		return true
	})
	return err
}
