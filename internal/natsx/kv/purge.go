package kv

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/natsx/streamread"
)

// A Version identifies one revision of a key, by the key's subject.
type Version struct {
	Subject  string
	Revision uint64
}

// Purge deletes keys up to the given revisions. Later writes to those keys are kept.
func Purge(ctx context.Context, js jetstream.JetStream, stream string, keys ...Version) error {
	if len(keys) == 0 {
		return nil
	}
	s, err := js.Stream(ctx, stream)
	if err != nil {
		return fmt.Errorf("mesh: open stream %s: %w", stream, err)
	}
	purging, ctx := errgroup.WithContext(ctx)
	purging.SetLimit(16)
	for _, k := range keys {
		purging.Go(func() error {
			if err := s.Purge(ctx, jetstream.WithPurgeSubject(k.Subject), jetstream.WithPurgeSequence(k.Revision+1)); err != nil {
				return fmt.Errorf("mesh: delete %s: %w", k.Subject, err)
			}
			return nil
		})
	}
	return purging.Wait()
}

// maxPurgedMarkers bounds the markers that one call of [Bucket.ForgetDeleted] purges.
const maxPurgedMarkers = 10_000

// ForgetDeleted purges the delete markers that are older than a given time. It needs the admin role.
func (b *Bucket) ForgetDeleted(ctx context.Context, before time.Time) error {
	markers := b.Source(">")
	markers.HeadersOnly = true
	var old []Version
	err := markers.All(ctx, func(msg *streamread.Message) bool {
		if msg.Deleted() && msg.Time.Before(before) {
			old = append(old, Version{msg.Subject, msg.Seq})
		}
		return len(old) < maxPurgedMarkers
	})
	if err != nil {
		return b.Explain("list", "delete markers", err)
	}
	return Purge(ctx, b.JS, b.Stream, old...)
}
