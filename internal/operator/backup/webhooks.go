package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/webhooks/endpoints"
	"jetmesh/mesh"
)

// webhookKinds are the kinds that come back without an operator.
var webhookKinds = []*Kind{EventType, Endpoint, State}

// WebhooksLostAt returns since when [Backup.Run] has work for [Backup.RestoreWebhooks], or zero.
func (b *Backup) WebhooksLostAt() time.Time {
	if b == nil {
		return time.Time{}
	}
	if at := b.webhooksLostAt.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

// RestoreWebhooks is [Backup.Restore] for the webhook endpoints with their pauses, states and catalog. It leaves out an
// endpoint whose secrets are not available, and returns how many documents it has restored.
func (b *Backup) RestoreWebhooks(ctx context.Context) (restored int, err error) {
	pauses, err := b.lostPauses(ctx)
	if err != nil {
		return 0, err
	}
	for _, p := range pauses {
		if _, ofEndpoint := endpoints.IDOf(p.Subscription); !ofEndpoint {
			continue
		}
		if err := b.registry().RestorePause(ctx, p); err != nil {
			return 0, fmt.Errorf("backup: restore the pause of %s: %w", p.Subscription, err)
		}
	}
	err = b.restore(ctx, webhookKinds, false, false, func(r Restored) {
		if r.Err == nil {
			restored++
		}
	})
	if err == nil { // what is left waits for an operator, or for the next sync
		b.webhooksLostAt.Store(nil)
	}
	if restored > 0 {
		b.cfg.Logger.Warn().Int("documents", restored).Msg("restored the webhook endpoints that NATS had lost")
	}
	return restored, err
}

// Endpoints returns the copies of the webhook endpoints by id, without their secrets. A nil Backup has none.
func (b *Backup) Endpoints(ctx context.Context) (map[string]*endpoints.Endpoint, error) {
	if b == nil {
		return nil, nil
	}
	documents, err := b.Documents(ctx, Endpoint)
	all := make(map[string]*endpoints.Endpoint, len(documents))
	for id, data := range documents {
		if e := new(endpoints.Endpoint); json.Unmarshal(data, e) == nil {
			all[id] = e
		}
	}
	return all, err
}

// markerLifetime is how long a bucket keeps the marker of a deleted key, less a margin.
const markerLifetime = 50 * time.Minute

// wouldHaveMarker reports whether a copy is so recent that its key cannot have been deleted without a trace. The key is
// then lost, although the stream has reached its revision again.
func (b *Backup) wouldHaveMarker(k *Kind, c *row) bool {
	return slices.Contains(webhookKinds, k) && b.cfg.Mesh.Now().Sub(c.savedAt) < markerLifetime
}

// removalPrefix, followed by a document's key, is the key of the notice that it was removed in a former store. The
// notice holds the time of that, and does not expire.
const removalPrefix = "removed."

// weighOtherOutboxes corrects a difference after a lost store, which the admin servers of several outboxes restore. One
// of them may have missed a change or a removal.
func (b *Backup) weighOtherOutboxes(ctx context.Context, k *Kind, d *difference, copies, tombstones map[string]*row) error {
	documents := k.documents(b.cfg.Mesh)
	for _, key := range slices.Clone(d.stale) {
		own := copies[key]
		if own == nil {
			own = tombstones[tombstonePrefix+key]
		}
		if own == nil || own.streamID == d.streamID {
			continue
		}
		data, revision, _, err := documents.Get(ctx, key)
		if err != nil {
			return err
		}
		changed := own.savedAt
		if copies[key] != nil {
			if own, err = b.row(ctx, k, key); err != nil || own == nil {
				return err
			}
			changed = changedAt(own.document)
		}
		if at := changedAt(data); !at.IsZero() && at.Before(changed) {
			d.outdated[key] = outdated{revision: revision, deleted: copies[key] == nil}
			d.stale = slices.DeleteFunc(d.stale, func(other string) bool { return other == key })
		}
	}
	if k == State { // a state goes with its endpoint
		return nil
	}
	for _, t := range tombstones {
		if t.streamID != d.streamID {
			d.untold = append(d.untold, t)
		}
	}
	if len(d.lost)+len(d.untold) == 0 {
		return nil
	}
	removed := map[string]time.Time{}
	err := documents.All(ctx, removalPrefix+k.prefix+">", func(key string, data []byte, _ uint64) {
		var at time.Time
		_ = at.UnmarshalJSON(data) // an unreadable notice removes nothing
		removed[strings.TrimPrefix(key, removalPrefix)] = at
	})
	d.untold = slices.DeleteFunc(d.untold, func(t *row) bool {
		_, told := removed[strings.TrimPrefix(t.key, tombstonePrefix)]
		return told
	})
	d.lost = slices.DeleteFunc(d.lost, func(key string) bool {
		gone := removed[key].After(copies[key].savedAt)
		if gone {
			d.deleted = append(d.deleted, deletion{key, d.lastRevision, removed[key]})
		}
		return gone
	})
	return err
}

// changedAt returns when somebody last changed an endpoint, or enabled or disabled it.
func changedAt(document []byte) time.Time {
	var times struct{ UpdatedAt, ChangedAt time.Time }
	_ = json.Unmarshal(document, &times) // an unreadable document has no time
	if times.UpdatedAt.IsZero() {
		return times.ChangedAt
	}
	return times.UpdatedAt
}

func (b *Backup) tellRemovals(ctx context.Context, k *Kind, tombstones []*row) error {
	for _, t := range tombstones {
		data, err := t.savedAt.MarshalJSON()
		if err == nil {
			_, err = k.documents(b.cfg.Mesh).Put(ctx, removalPrefix+strings.TrimPrefix(t.key, tombstonePrefix), data, 0, 0)
		}
		if err != nil && !errors.Is(err, mesh.ErrConflict) {
			return err
		}
	}
	return nil
}
