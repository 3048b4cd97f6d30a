package engine

import (
	"context"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/bus"
	"jetmesh/internal/engine/check"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

// Documents gives access to one of the mesh's KV buckets. Reads go to the stream leader, and writes are
// compare-and-set. Methods are safe for concurrent use.
type Documents struct {
	Mesh   *mesh.Mesh
	Bucket string // a bucket name from [mesh.Names]
}

// Stream returns the name of the bucket's stream.
func (b Documents) Stream() string { return kv.Stream(b.Bucket) }

// Subject returns the subject of a key or key pattern.
func (b Documents) Subject(key string) string { return kv.Subject(b.Bucket, key) }

// Get returns the document under a key; found is false if the key is missing or deleted.
func (b Documents) Get(ctx context.Context, key string) (data []byte, revision uint64, found bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, bus.DocumentTimeout)
	defer cancel()
	return b.open().Get(ctx, key)
}

// Put stores data under key, or returns [mesh.ErrConflict] if the key is no longer at revision. Nil data deletes the key.
// The document expires after ttl; 0 means never.
func (b Documents) Put(ctx context.Context, key string, data []byte, revision uint64, ttl time.Duration) (uint64, error) {
	if err := check.Retention("ttl", ttl); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, bus.DocumentTimeout)
	defer cancel()
	if data == nil {
		ttl = time.Hour
	}
	if ttl <= 0 {
		return b.open().Put(ctx, key, data, revision)
	}
	return b.open().Put(ctx, key, data, revision, jetstream.WithMsgTTL(max(ttl.Truncate(time.Second), time.Second)))
}

// Remove deletes a key. It returns [mesh.ErrConflict] if the key is no longer at the given revision.
func (b Documents) Remove(ctx context.Context, key string, revision uint64) error {
	_, err := b.Put(ctx, key, nil, revision, 0)
	return err
}

// All calls fn with each document whose key matches pattern.
func (b Documents) All(ctx context.Context, pattern string, fn func(key string, data []byte, revision uint64)) error {
	ctx, cancel := context.WithTimeout(ctx, 2*bus.DocumentTimeout)
	defer cancel()
	return b.open().All(ctx, pattern, fn)
}

// open shares one handle per bucket, because a new handle looks its stream up before the first read.
func (b Documents) open() *kv.Bucket {
	known, ok := Of(b.Mesh).buckets.Load(b.Bucket)
	if !ok {
		bucket := kv.Open(Of(b.Mesh).Bus.JS, b.Bucket)
		bucket.Secret = true
		known, _ = Of(b.Mesh).buckets.LoadOrStore(b.Bucket, bucket)
	}
	return known.(*kv.Bucket)
}

// Watch calls fn once after reading the bucket, and again whenever a document whose key matches pattern is stored or
// deleted, until ctx ends. fn must not block. Watch returns [nats.ErrConnectionClosed] if the connection is closed
// permanently.
func (b Documents) Watch(ctx context.Context, pattern string, fn func()) error {
	open, stop := Of(b.Mesh).Bus.UntilClosed(ctx)
	defer stop()
	documents, current := b.open().Source(pattern), false
	documents.HeadersOnly = true
	documents.Follow(open, streamread.Follower{
		OnError: func(err error) {
			bus.LogFault(Of(b.Mesh).Bus.Log, err).Str("bucket", b.Bucket).Msg("cannot watch the bucket, retrying")
		},
		OnBegin: func() { current = false },
		OnMessage: func(*streamread.Message) {
			if current {
				fn()
			}
		},
		OnCaughtUp: func(streamread.Moment) {
			if !current {
				current = true
				fn()
			}
		},
	})
	return Of(b.Mesh).Bus.ClosedError(ctx, "watch bucket "+b.Bucket)
}
