package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"jetmesh/mesh"
	"jetmesh/webhook"
	"jetmesh/webhook/endpoints"
)

// A Restored is the result of restoring one lost document.
type Restored struct {
	Kind    *Kind
	ID      string
	Name    string
	Partial bool  // it is disabled, since its secrets were not copied
	Err     error // why it did not come back
}

// withoutSecrets is why an endpoint is disabled.
const withoutSecrets = "restored without its secrets: give URL, headers and secret again, then enable it"

// Restore restores the documents that NATS has lost, and calls tell for each. Documents that exist or were deleted in NATS are left
// alone, so Restore can be repeated. A document that cannot be decrypted is restored, without its secrets, only if partial is set.
func (b *Backup) Restore(ctx context.Context, partial bool, tell func(Restored)) error {
	lost := map[*Kind][]string{}
	for _, k := range kinds {
		d, err := b.look(ctx, k)
		if err != nil {
			return err
		}
		lost[k] = d.lost
	}
	for _, k := range kinds {
		for _, key := range lost[k] {
			d, err := b.open(ctx, k, key, partial)
			if err != nil {
				return err
			}
			together := []*document{d}
			if k == Endpoint && d.data != nil {
				state, err := b.stateOf(ctx, d, lost[State])
				if err != nil {
					return err
				}
				together = []*document{state, d}
			}
			stored, err := b.put(ctx, together)
			if err != nil {
				return err
			}
			if stored || d.Err != nil {
				tell(d.Restored)
			}
		}
	}
	return nil
}

// A document is about to come back.
type document struct {
	Restored
	key  string
	row  *row   // nil: it has no copy
	data []byte // nil: there is nothing to bring back
}

// open reads a copy and decrypts it.
func (b *Backup) open(ctx context.Context, k *Kind, key string, partial bool) (*document, error) {
	d := &document{Restored: Restored{Kind: k, ID: k.id(key)}, key: key}
	r, err := b.row(ctx, k, key)
	if err != nil || r == nil {
		return d, err
	}
	if d.Name, _, err = k.strip(r.document); err != nil {
		return nil, fmt.Errorf("backup: the copy of %s %s cannot be read", k, d.ID)
	}
	d.row, d.data = r, r.document
	if r.sealedBy == nil {
		return d, nil
	}
	if d.Partial = r.sealed == nil; !d.Partial {
		d.data, d.Err = b.key.open(r)
	}
	if d.Err != nil && partial {
		d.data, d.Partial, d.Err = r.document, true, nil
	}
	return d, nil
}

// stateOf is the state of an endpoint that is about to come back: without its secrets it is disabled.
func (b *Backup) stateOf(ctx context.Context, endpoint *document, lost []string) (*document, error) {
	key := State.prefix + endpoints.SubscriptionOf(endpoint.ID) + "." + endpoints.StateKey
	state := &document{Restored: Restored{Kind: State}, key: key}
	if slices.Contains(lost, key) {
		var err error
		if state, err = b.open(ctx, State, key, false); err != nil {
			return nil, err
		}
	}
	if !endpoint.Partial {
		return state, nil
	}
	var err error
	state.data, err = json.Marshal(webhook.State{Disabled: true, Reason: withoutSecrets, ChangedBy: webhook.ChangedBySelf, ChangedAt: b.cfg.Mesh.Now().UTC()})
	return state, err
}

// put stores documents where nothing stands, and reports whether it has stored the last one. They come right behind each other: an endpoint
// must not run before its state is there, and admin servers remove a state that has no endpoint.
func (b *Backup) put(ctx context.Context, together []*document) (stored bool, err error) {
	revisions := make([]uint64, len(together))
	for i, d := range together {
		if d.data == nil {
			continue
		}
		revisions[i], err = d.Kind.documents(b.cfg.Mesh).Put(ctx, d.key, d.data, 0, 0)
		if err != nil && !errors.Is(err, mesh.ErrConflict) {
			return false, err
		}
	}
	for i, d := range together {
		if revisions[i] == 0 || d.row == nil {
			continue
		}
		s, err := b.stream(ctx, d.Kind)
		if err != nil {
			return false, err
		}
		if err := b.stands(ctx, d.row, storeOf(s), revisions[i]); err != nil {
			return false, err
		}
	}
	return revisions[len(revisions)-1] > 0, nil
}
