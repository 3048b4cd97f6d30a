package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
	"jetmesh/webhook"
)

// A Restored is the result of restoring one lost document.
type Restored struct {
	Kind     *Kind
	ID       string
	Name     string
	Partial  bool  // the document was restored disabled, because its secrets were not available
	Outdated bool  // NATS had an earlier version of the document
	Deleted  bool  // the document was deleted again; it has no Name
	Err      error // why the document could not be restored
}

// reasonNoSecrets is the reason stored with an endpoint that is restored disabled.
const reasonNoSecrets = "restored without its secrets: give URL, headers and secret again, then enable it"

// Restore restores the documents that NATS has lost, repeats the changes and deletions that a rollback of NATS has
// undone, and calls report for each. It leaves alone what was written or deleted in NATS since, so it is safe to repeat.
// A document that cannot be decrypted is restored, without its secrets, only if partial is set.
func (b *Backup) Restore(ctx context.Context, partial bool, report func(Restored)) error {
	return b.restore(ctx, kinds, partial, true, report)
}

// restore leaves the documents alone that would come back disabled, unless an operator has asked.
func (b *Backup) restore(ctx context.Context, kinds []*Kind, partial, byOperator bool, report func(Restored)) error {
	diffs := map[*Kind]*difference{}
	for _, k := range kinds {
		d, err := b.diff(ctx, k)
		if err != nil {
			return err
		}
		diffs[k] = d
	}
	for _, k := range kinds {
		for _, key := range diffs[k].lost {
			d, err := b.loadCopy(ctx, k, key, diffs[k], partial)
			if err != nil {
				return err
			}
			if d.Partial && !byOperator {
				d.data = nil
			}
			together := []*pendingRestore{d}
			if k == Endpoint && !d.Deleted {
				state, err := b.stateOf(ctx, d, diffs[State])
				if err != nil {
					return err
				}
				// The state comes back with its endpoint or not at all. Alone, an admin server would remove it and its copy.
				diffs[State].lost = slices.DeleteFunc(diffs[State].lost, func(key string) bool { return key == state.key })
				if d.data != nil {
					together = []*pendingRestore{state, d}
				}
			}
			stored, err := b.put(ctx, together)
			if err != nil {
				return err
			}
			if stored || d.Err != nil {
				report(d.Restored)
			}
		}
	}
	return nil
}

// Preview calls report for each document that [Backup.Restore] would, and changes nothing. A bucket that does not exist
// has lost all its documents.
func (b *Backup) Preview(ctx context.Context, partial bool, report func(Restored)) error {
	withEndpoint := map[string]bool{} // the keys of the states that come back with their endpoint
	for _, k := range kinds {
		diff, err := b.diff(ctx, k)
		if errors.As(err, new(*meshtype.TopologyError)) {
			var copies map[string]*row
			copies, err = b.rows(ctx, k, k.prefix)
			diff = &difference{lost: slices.Sorted(maps.Keys(copies))}
		}
		if err != nil {
			return err
		}
		for _, key := range diff.lost {
			if k == State && withEndpoint[key] {
				continue
			}
			d, err := b.loadCopy(ctx, k, key, diff, partial)
			if err != nil {
				return err
			}
			if k == Endpoint && !d.Deleted {
				withEndpoint[stateKeyOf(d.ID)] = true
			}
			report(d.Restored)
		}
	}
	return nil
}

func stateKeyOf(endpoint string) string {
	return State.prefix + endpoints.SubscriptionOf(endpoint) + "." + endpoints.StateKey
}

// A pendingRestore is a document that is about to be written back to NATS.
type pendingRestore struct {
	Restored
	key      string
	row      *row   // nil if the document has no copy
	data     []byte // nil if there is nothing to store
	replaces uint64 // the key's revision in NATS; 0 if the key is missing
}

// loadCopy reads the copy of a lost key, and decrypts it.
func (b *Backup) loadCopy(ctx context.Context, k *Kind, key string, diff *difference, partial bool) (*pendingRestore, error) {
	old, isOutdated := diff.outdated[key]
	d := &pendingRestore{Restored: Restored{Kind: k, ID: k.id(key), Outdated: isOutdated, Deleted: old.deleted}, key: key, replaces: old.revision}
	if d.Deleted {
		return d, nil
	}
	r, err := b.row(ctx, k, key)
	if err != nil || r == nil {
		return d, err
	}
	if d.Name, _, err = k.strip(r.document); err != nil {
		return nil, fmt.Errorf("backup: the copy of %s %s cannot be read", k, d.ID)
	}
	d.row = r
	d.data = r.document
	if r.sealedBy == nil {
		return d, nil
	}
	d.Partial = r.sealed == nil
	if !d.Partial {
		key, err := b.keyFor(ctx, r)
		if err != nil {
			return nil, err
		}
		d.data, d.Err = key.open(r)
	}
	if d.Err != nil && partial {
		d.data = r.document
		d.Partial = true
		d.Err = nil
	}
	return d, nil
}

// stateOf returns the state to restore together with an endpoint. If the endpoint lacks its secrets, the state disables
// it.
func (b *Backup) stateOf(ctx context.Context, endpoint *pendingRestore, states *difference) (*pendingRestore, error) {
	key := stateKeyOf(endpoint.ID)
	state := &pendingRestore{Restored: Restored{Kind: State}, key: key}
	if slices.Contains(states.lost, key) {
		var err error
		if state, err = b.loadCopy(ctx, State, key, states, false); err != nil {
			return nil, err
		}
	}
	if !endpoint.Partial {
		return state, nil
	}
	stored, revision, found, err := State.documents(b.cfg.Mesh).Get(ctx, key)
	if err != nil {
		return nil, err
	}
	if state.data != nil || !found {
		stored = state.data
	}
	var old webhook.State
	_ = json.Unmarshal(stored, &old) // a missing or unreadable state has nothing to keep
	state.replaces = revision
	state.Deleted = false
	state.data, err = json.Marshal(webhook.State{
		Disabled: true, Reason: reasonNoSecrets, ChangedBy: webhook.ChangedBySelf, ChangedAt: b.cfg.Mesh.Now().UTC(),
		LostSince: old.LostSince, Unsent: old.Unsent,
	})
	return state, err
}

// put writes the documents whose keys have not changed since the comparison, and reports whether it wrote the last one.
// It writes them back to back, because an endpoint must not run before its state exists, and admin servers remove a
// state that has no endpoint.
func (b *Backup) put(ctx context.Context, together []*pendingRestore) (stored bool, err error) {
	revisions := make([]uint64, len(together))
	for i, d := range together {
		documents := d.Kind.documents(b.cfg.Mesh)
		switch {
		case d.Deleted && d.Kind == State: // Documents.Put would give the delete marker a TTL, which this bucket does not allow
			revisions[i], err = kv.Open(b.cfg.Mesh.JetStream(), documents.Bucket).Put(ctx, d.key, nil, d.replaces)
		case d.Deleted || d.data != nil:
			revisions[i], err = documents.Put(ctx, d.key, d.data, d.replaces, 0)
		}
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
		if err := b.recordRevision(ctx, d.row, streamIDOf(s), revisions[i]); err != nil {
			return false, err
		}
	}
	return revisions[len(revisions)-1] > 0, nil
}
