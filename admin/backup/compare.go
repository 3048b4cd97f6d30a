package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

// A difference lists the keys on which a bucket and its copies in Postgres disagree.
type difference struct {
	streamID     int64    // the creation time of the bucket's stream, which reveals a recreated stream
	lastRevision uint64   // the stream's last sequence
	rolledBack   bool     // a copy has a later revision than the stream
	rekeyed      bool     // a copy was encrypted with another key
	stale        []string // keys whose copy is missing or out of date
	revoked      []string // tokens that are revoked in Postgres but not in NATS
	deleted      []string // keys that were deleted in NATS but still have a copy
	lost         []string // keys that have a copy and vanished from NATS without being deleted
}

// stream opens the stream behind a kind's bucket, with fresh stream info.
func (b *Backup) stream(ctx context.Context, k *Kind) (jetstream.Stream, error) {
	name := k.documents(b.cfg.Mesh).Stream()
	s, err := b.cfg.Mesh.JetStream().Stream(ctx, name)
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		return nil, &mesh.TopologyError{Stream: name, Missing: true}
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
	copies, err := b.rows(ctx, k) // read the copies first, so that the bucket's listing is no older than they are
	if err != nil {
		return nil, err
	}
	s, err := b.stream(ctx, k)
	if err != nil {
		return nil, err
	}
	d := &difference{streamID: streamIDOf(s), lastRevision: s.CachedInfo().State.LastSeq}
	documents, seen := k.documents(b.cfg.Mesh), map[string]bool{}
	source := streamread.Source{JS: b.cfg.Mesh.JetStream(), Stream: documents.Stream(), Subject: documents.Subject(k.prefix + ">"), HeadersOnly: k != Token}
	err = source.All(ctx, func(m *streamread.Message) bool {
		key := m.Subject[len(documents.Subject("")):]
		c := copies[key]
		seen[key] = true
		switch {
		case m.Deleted():
			if c != nil {
				d.deleted = append(d.deleted, key)
			}
			return true
		case c != nil && c.revoked && !isRevoked(m.Data):
			d.revoked = append(d.revoked, key)
		}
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
		case c.streamID == d.streamID && c.revision > 0 && c.revision <= d.lastRevision: // the key was deleted, and its delete marker has expired
			d.deleted = append(d.deleted, key)
		default:
			d.lost = append(d.lost, key)
		}
	}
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
	if d.rolledBack {
		if err := b.resetRevisions(ctx, k, d.streamID, d.lastRevision); err != nil {
			return 0, err
		}
	}
	for _, key := range d.revoked {
		if err := b.applyRevocation(ctx, key); err != nil {
			return 0, err
		}
	}
	var errs []error // one bad document must not stop the others from being copied
	for _, key := range d.stale {
		if err := b.copyKey(ctx, k, key); errors.Is(err, errDatabase) || ctx.Err() != nil {
			return 0, err
		} else if err != nil {
			errs = append(errs, err)
		}
	}
	if len(d.deleted) > 0 {
		errs = append(errs, b.deleteCopies(ctx, k, d.deleted))
	}
	return len(d.lost), errors.Join(errs...)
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
		return b.deleteCopies(ctx, k, []string{key})
	}
	r, err := b.newRow(k, key, msg.Data, streamIDOf(s), msg.Sequence)
	if err != nil {
		return err
	}
	return b.upsert(ctx, r)
}

// applyRevocation revokes a token in NATS that is revoked only in Postgres. That happens if NATS was down during the
// revocation, or was restored to an earlier state.
func (b *Backup) applyRevocation(ctx context.Context, key string) error {
	r, err := b.row(ctx, Token, key)
	if err != nil || r == nil {
		return err
	}
	documents := Token.documents(b.cfg.Mesh)
	data, revision, found, err := documents.Get(ctx, key)
	if err != nil || !found || isRevoked(data) {
		return err
	}
	if _, err = documents.Put(ctx, key, r.document, revision, 0); errors.Is(err, mesh.ErrConflict) {
		return nil // a concurrent writer won; the next comparison checks its copy
	}
	return err
}
