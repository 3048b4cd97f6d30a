package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
)

// A claim records which subscription owns a name or a consumer, in the KV bucket mesh-floors. It is written by
// compare-and-set before the durable is created, so only one of two competing owners succeeds. `jetmesh subs rm`
// releases it.
type claim struct {
	Subscription string    `json:"subscription"`
	Kind         string    `json:"kind"`
	At           time.Time `json:"at"`
}

// take claims a key. If the key has another holder, take returns that holder.
func (f Checkpoints) take(ctx context.Context, key string, want claim) (taken bool, holder claim, err error) {
	holder, err = kv.Change(ctx, f.Bucket, key, func(c *claim, found bool) bool {
		taken = !found
		if taken {
			*c = want
		}
		return taken
	})
	return taken, holder, err
}

// release ends a claim, unless it has another holder.
func (f Checkpoints) release(ctx context.Context, key, subscription string) error {
	return kv.DeleteUnless(ctx, f.Bucket, key, func(c claim) bool { return c.Subscription != subscription })
}

// Claim claims the subscription's name and its consumers. If one is taken, the error names the holder.
func (f Checkpoints) Claim(ctx context.Context, subscription string, consumers []string) (err error) {
	want := claim{Subscription: subscription, Kind: meshtype.KindOwner, At: time.Now()}
	keys := []string{floors.Name.Key(subscription)}
	for _, c := range consumers {
		keys = append(keys, floors.Owner.Key(c))
	}
	holders := make([]claim, len(keys))
	if err := bus.EachTogether(len(keys), func(i int) error { _, _, err := f.Load(ctx, keys[i], &holders[i]); return err }); err != nil {
		return err
	}
	var acquired []string
	for i, key := range keys { // Claim in a fixed order, so that one of two competing subscriptions gets every key.
		if holders[i].Subscription == subscription && holders[i].Kind == want.Kind {
			continue
		}
		taken, holder, err := f.take(ctx, key, want)
		if taken {
			acquired = append(acquired, key)
		}
		if err == nil && (holder.Subscription != subscription || holder.Kind != want.Kind) {
			err = claimError(key, want, holder)
		}
		if err != nil {
			for _, key := range acquired {
				err = errors.Join(err, f.release(ctx, key, subscription))
			}
			return err
		}
	}
	return nil
}

// A claimedError names the holder of a name or consumer that a subscription wants.
type claimedError struct{ text string }

func (e *claimedError) Error() string { return e.text }

func claimError(key string, want, holder claim) error {
	if consumer, ok := strings.CutPrefix(key, floors.Owner.Key("")); ok {
		return secondOwnerError(consumer, holder.Subscription, want.Subscription)
	}
	return &claimedError{fmt.Sprintf("mesh: %s is the name of a tap that an old release has stored: run `jetmesh setup`", want.Subscription)}
}

func secondOwnerError(consumer, owner, second string) error {
	return &claimedError{fmt.Sprintf(`mesh: consumer %[1]s is claimed by subscription %[2]s, so %[3]s cannot own it:
  - for a further process of the same service, name the subscription %[2]s;
  - if both services want the events, write them for a second consumer too, or listen with mesh.Tap;
  - for a rename, split or merge, run `+"`jetmesh subs move %[2]s %[3]s --subscribers %[1]s`", consumer, owner, second)}
}

// Standing returns a function that reports whether a subscription has been neither removed nor renamed. One that has
// lost its durable still has the claim on its name, and its next process creates the durable again.
func (reg *Registry) Standing(ctx context.Context) (func(*meshtype.SubscriptionState) bool, error) {
	kinds := map[string]string{}
	err := reg.Checkpoints.All(ctx, floors.Name.Key("*"), func(_ string, data []byte, _ uint64) {
		var c claim
		if json.Unmarshal(data, &c) == nil {
			kinds[c.Subscription] = c.Kind
		}
	})
	return func(s *meshtype.SubscriptionState) bool {
		return s.Exists() || kinds[s.Name] == s.Kind && s.Floor != nil && s.Floor.RenamedTo == ""
	}, err
}

// RestoreClaims recreates the claims of existing durables after the bucket was lost, so that a new subscription cannot
// take their names or consumers. After one success it does nothing.
func (reg *Registry) RestoreClaims(ctx context.Context) error {
	reg.restoreMu.Lock()
	defer reg.restoreMu.Unlock()
	if reg.restored {
		return nil
	}
	_, whole, err := reg.Checkpoints.Load(ctx, floors.ClaimsComplete, new(time.Time))
	if err != nil {
		return err
	}
	if !whole {
		list, err := reg.Durables(ctx)
		if err != nil {
			return err
		}
		for _, d := range list {
			err := reg.Checkpoints.Claim(ctx, d.Subscription, d.Consumers)
			if err != nil && !errors.As(err, new(*claimedError)) {
				return err
			}
		}
		if _, err := kv.Change(ctx, reg.Checkpoints.Bucket, floors.ClaimsComplete, func(at *time.Time, found bool) bool { *at = time.Now().UTC(); return !found }); err != nil {
			return err
		}
	}
	reg.restored = true
	return nil
}

// ClaimedBy returns the subscription that holds the claim on a consumer, or "". Its durable may be missing at the
// moment.
func (reg *Registry) ClaimedBy(ctx context.Context, consumer string) (string, error) {
	var c claim
	if _, _, err := reg.Checkpoints.Load(ctx, floors.Owner.Key(consumer), &c); err != nil {
		return "", err
	}
	return c.Subscription, nil
}

// checkConsumersFree returns an error if another owner's durable has one of the consumers.
func checkConsumersFree(subscription string, consumers []string, list []meshtype.Durable) error {
	for _, d := range list {
		if d.Subscription == subscription {
			continue
		}
		for _, c := range d.Consumers {
			if slices.Contains(consumers, c) {
				return secondOwnerError(c, d.Subscription, subscription)
			}
		}
	}
	return nil
}
