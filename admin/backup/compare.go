package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/jsx/streamread"
	"jetmesh/mesh"
)

// A difference is that between a bucket and its copies, by keys.
type difference struct {
	store   int64    // when the bucket's stream was made
	last    uint64   // its latest revision
	setBack bool     // the stream had later ones
	rekeyed bool     // a copy that is there was encrypted with another key
	stale   []string // their copy is missing or older
	revoked []string // tokens that are revoked in their copy alone
	deleted []string
	lost    []string
}

// stream is a bucket's, with its state.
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

// storeOf identifies a stream by its creation time, to detect a recreated stream.
func storeOf(s jetstream.Stream) int64 { return s.CachedInfo().Created.UnixNano() }

// look compares a kind. It changes nothing.
func (b *Backup) look(ctx context.Context, k *Kind) (*difference, error) {
	copies, err := b.rows(ctx, k) // read first, so that the bucket's listing is no older than the copies
	if err != nil {
		return nil, err
	}
	s, err := b.stream(ctx, k)
	if err != nil {
		return nil, err
	}
	d := &difference{store: storeOf(s), last: s.CachedInfo().State.LastSeq}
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
		if c == nil || c.store != d.store || c.revision != m.Seq || otherKey {
			d.stale = append(d.stale, key)
		}
		return true
	})
	if err != nil {
		return nil, fmt.Errorf("backup: read bucket %s: %w", documents.Bucket, err)
	}
	for key, c := range copies {
		d.setBack = d.setBack || c.store == d.store && c.revision > d.last
		switch {
		case seen[key]:
		case c.store == d.store && c.revision > 0 && c.revision <= d.last: // long ago: nothing in the bucket says so any more
			d.deleted = append(d.deleted, key)
		default:
			d.lost = append(d.lost, key)
		}
	}
	slices.Sort(d.lost)
	return d, nil
}

// compare brings the copies of a kind up to date, and returns how many documents the bucket has lost.
func (b *Backup) compare(ctx context.Context, k *Kind) (lost int, err error) {
	d, err := b.look(ctx, k)
	if err != nil {
		return 0, err
	}
	if d.rekeyed {
		b.told.Do(func() {
			b.cfg.Logger.Warn().Msg("replaced secrets in Postgres that were encrypted with another backup key: give all admin servers the same key")
		})
	}
	if d.setBack {
		if err := b.setBack(ctx, k, d.store, d.last); err != nil {
			return 0, err
		}
	}
	for _, key := range d.revoked {
		if err := b.revokeAgain(ctx, key); err != nil {
			return 0, err
		}
	}
	var errs []error // one document keeps no other from its copy
	for _, key := range d.stale {
		if err := b.copy(ctx, k, key); errors.Is(err, errDatabase) || ctx.Err() != nil {
			return 0, err
		} else if err != nil {
			errs = append(errs, err)
		}
	}
	if len(d.deleted) > 0 {
		errs = append(errs, b.forget(ctx, k, d.deleted))
	}
	return len(d.lost), errors.Join(errs...)
}

// copy backs up a key's current value.
func (b *Backup) copy(ctx context.Context, k *Kind, key string) error {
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
		return b.forget(ctx, k, []string{key})
	}
	r, err := b.newRow(k, key, msg.Data, storeOf(s), msg.Sequence)
	if err != nil {
		return err
	}
	return b.store(ctx, r)
}

// revokeAgain revokes in NATS a token that is revoked in its copy: NATS was away when it was, or was set back.
func (b *Backup) revokeAgain(ctx context.Context, key string) error {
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
