package bucket

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/streamread"
	"jetmesh/mesh"
)

// Timeout bounds background operations on the bucket.
const Timeout = 3 * time.Second

// Bucket is the KV bucket mesh-admin.
type Bucket struct{ engine.Documents }

// New returns the admin bucket of a mesh.
func New(m *mesh.Mesh) Bucket {
	return Bucket{engine.Documents{Mesh: m, Bucket: m.Names.AdminBucket()}}
}

// Follow watches the keys that match a pattern until ctx ends. set gets each key and its value, or nil for a deleted key.
func (b Bucket) Follow(ctx context.Context, pattern string, set func(key string, data []byte), f streamread.Follower) {
	bucket := kv.Open(b.Mesh.JetStream(), b.Bucket)
	f.OnMessage = func(msg *streamread.Message) {
		key := bucket.Key(msg.Subject)
		if msg.Deleted() {
			set(key, nil)
		} else {
			set(key, msg.Data)
		}
	}
	bucket.Source(pattern).Follow(ctx, f)
}

// KeyKind returns a key's first segment, for error messages. The rest of the key could identify a caller or a request.
func KeyKind(key string) string {
	kind, _, _ := strings.Cut(key, ".")
	return kind
}

// Digest returns a 128-bit hash of parts, in hex. It is part of stored keys, so it must not change.
func Digest(parts ...string) string {
	h := sha256.New()
	for _, p := range parts {
		fmt.Fprintf(h, "%d:%s", len(p), p)
	}
	return hex.EncodeToString(h.Sum(nil)[:16])
}
