package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/internal/obs/advice"
)

// A difference lists the keys on which a bucket and its copies in Postgres disagree.
type difference struct {
	streamID     int64               // the creation time of the bucket's stream, which reveals a recreated stream
	lastRevision uint64              // the stream's last sequence
	rolledBack   bool                // a copy has a later revision than the stream
	rekeyed      bool                // a copy was encrypted with another key
	unsealed     bool                // a copy lacks its secrets
	stale        []string            // keys whose copy is missing or out of date
	deleted      []deletion          // keys that were deleted in NATS, but have a copy or no tombstone
	lost         []string            // keys that vanished from NATS without being deleted, and the outdated ones
	outdated     map[string]outdated // keys whose latest change is only in Postgres
	untold       []*row              // tombstones from a former store that this one has no notice of
}

// An outdated document has changed in Postgres since. That happens if NATS was restored to an earlier state, or was
// down during a revocation.
type outdated struct {
	revision uint64 // in NATS
	deleted  bool   // the change was its deletion
}

// stream opens the stream behind a kind's bucket, with fresh stream info.
func (b *Backup) stream(ctx context.Context, k *Kind) (jetstream.Stream, error) {
	name := k.documents(b.cfg.Mesh).Stream()
	s, err := b.cfg.Mesh.JetStream().Stream(ctx, name)
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		return nil, &meshtype.TopologyError{Stream: name, Missing: true}
	}
	if err != nil {
		return nil, fmt.Errorf("backup: open stream %s: %w", name, err)
	}
	return s, nil
}

// streamIDOf identifies a stream by its creation time, to detect a recreated stream.
func streamIDOf(s jetstream.Stream) int64 { return s.CachedInfo().Created.UnixNano() }

// diff compares a kind's documents in NATS with their copies. It changes nothing.
func (b *Backup) diff(ctx context.Context, k *Kind) (*difference, error) {
	copies, err := b.rows(ctx, k, k.prefix) // read the copies first, so that the bucket's listing is no older than they are
	if err != nil {
		return nil, err
	}
	tombstones, err := b.rows(ctx, k, tombstonePrefix+k.prefix)
	if err != nil {
		return nil, err
	}
	s, err := b.stream(ctx, k)
	if err != nil {
		return nil, err
	}
	d := &difference{streamID: streamIDOf(s), lastRevision: s.CachedInfo().State.LastSeq, outdated: map[string]outdated{}}
	documents, seen := k.documents(b.cfg.Mesh), map[string]bool{}
	source := streamread.Source{JS: b.cfg.Mesh.JetStream(), Stream: documents.Stream(), Subject: documents.Subject(k.prefix + ">"), HeadersOnly: k != Token}
	err = source.All(ctx, func(m *streamread.Message) bool {
		key := m.Subject[len(documents.Subject("")):]
		c, tombstone := copies[key], tombstones[tombstonePrefix+key]
		seen[key] = true
		delete(d.outdated, key) // the key may have changed during the listing
		switch {
		case c.laterThan(m), c != nil && c.revoked && !m.Deleted() && !isRevoked(m.Data):
			d.outdated[key] = outdated{revision: m.Seq}
			return true
		case m.Deleted():
			if c != nil || tombstone == nil {
				d.deleted = append(d.deleted, deletion{key, m.Seq, m.Time})
			}
			return true
		case tombstone.laterThan(m):
			d.outdated[key] = outdated{revision: m.Seq, deleted: true}
			return true
		}
		d.unsealed = d.unsealed || c != nil && c.sealedBy != nil && *c.sealedBy == ""
		otherKey := c != nil && c.sealedBy != nil && b.key != nil && *c.sealedBy != b.key.fingerprint
		d.rekeyed = d.rekeyed || otherKey && *c.sealedBy != ""
		if c == nil || c.streamID != d.streamID || c.revision != m.Seq || otherKey {
			d.stale = append(d.stale, key)
		}
		return true
	})
	if err != nil {
		return nil, fmt.Errorf("backup: read bucket %s: %w", documents.Bucket, err)
	}
	for key, c := range copies {
		d.rolledBack = d.rolledBack || c.streamID == d.streamID && c.revision > d.lastRevision
		switch {
		case seen[key]:
		case c.streamID == d.streamID && c.revision > 0 && c.revision <= d.lastRevision && !b.wouldHaveMarker(k, c): // the key was deleted, and its delete marker has expired
			d.deleted = append(d.deleted, deletion{key, d.lastRevision, b.cfg.Mesh.Now()})
		default:
			d.lost = append(d.lost, key)
		}
	}
	if slices.Contains(webhookKinds, k) {
		if err := b.weighOtherOutboxes(ctx, k, d, copies, tombstones); err != nil {
			return nil, err
		}
	}
	d.lost = slices.AppendSeq(d.lost, maps.Keys(d.outdated))
	slices.Sort(d.lost)
	return d, nil
}

// syncKind brings a kind's copies up to date, and returns how many documents the bucket has lost.
func (b *Backup) syncKind(ctx context.Context, k *Kind) (lost int, err error) {
	d, err := b.diff(ctx, k)
	if err != nil {
		return 0, err
	}
	if d.rekeyed {
		b.rekeyWarning.Do(func() {
			b.cfg.Logger.Warn().Msg("replaced secrets in Postgres that were encrypted with another backup key: give all admin servers the same key")
		})
	}
	if d.unsealed && b.key == nil {
		b.noKeyWarning.Do(func() {
			advice.NoBackupKey.Warn(&b.cfg.Logger).Msg("secrets of webhook endpoints and rules are not copied to Postgres: there is no backup key")
		})
	}
	if d.rolledBack {
		if err := b.resetRevisions(ctx, k, d.streamID, d.lastRevision); err != nil {
			return 0, err
		}
	}
	if err := b.tellRemovals(ctx, k, d.untold); err != nil {
		return 0, err
	}
	lost = len(d.lost)
	var errs []error // one bad document must not stop the others from being copied
	for key := range d.outdated {
		repeated, err := b.repeatChange(ctx, k, key, d)
		if errors.Is(err, errDatabase) || ctx.Err() != nil {
			return 0, err
		}
		errs = append(errs, err)
		if repeated {
			lost--
		}
	}
	for _, key := range d.stale {
		if err := b.copyKey(ctx, k, key); errors.Is(err, errDatabase) || ctx.Err() != nil {
			return 0, err
		} else if err != nil {
			errs = append(errs, err)
		}
	}
	for _, deleted := range d.deleted {
		if err := b.deleteCopy(ctx, k, d.streamID, deleted); err != nil {
			return 0, err
		}
	}
	return lost, errors.Join(errs...)
}

// copyKey backs up a key's current value, or deletes its copy if the key was deleted.
func (b *Backup) copyKey(ctx context.Context, k *Kind, key string) error {
	s, err := b.stream(ctx, k)
	if err != nil {
		return err
	}
	documents := k.documents(b.cfg.Mesh)
	msg, err := s.GetLastMsgForSubject(ctx, documents.Subject(key))
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("backup: read bucket %s: %w", documents.Bucket, err)
	}
	if (&streamread.Message{Header: msg.Header}).Deleted() {
		return b.deleteCopy(ctx, k, streamIDOf(s), deletion{key, msg.Sequence, msg.Time})
	}
	r, err := b.newRow(k, key, msg.Data, streamIDOf(s), msg.Sequence, msg.Time)
	if err != nil {
		return err
	}
	return b.upsert(ctx, r)
}

// repeatChange brings an outdated document in NATS up to date. It reports false if the copy's secrets are not
// available: only an operator may replace a working document with a disabled one.
func (b *Backup) repeatChange(ctx context.Context, k *Kind, key string, d *difference) (bool, error) {
	change, err := b.loadCopy(ctx, k, key, d, false)
	if err != nil || change.Partial || change.Err != nil {
		return false, err
	}
	stored, err := b.put(ctx, []*pendingRestore{change}) // if a concurrent writer wins, the next comparison checks its version
	if stored {
		b.cfg.Logger.Warn().Stringer("kind", k).Str("id", change.ID).Msg("repeated a change of a token, rule or webhook endpoint that NATS lacked")
	}
	return err == nil, err
}
