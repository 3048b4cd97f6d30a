package mesh

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/read"
)

// documentTimeout bounds one request to NATS, whatever time its caller has left.
const documentTimeout = 3 * time.Second

// Documents are the contents of one of the mesh's KV buckets. Reads ask the leader, writes are compare-and-set. Methods are safe for concurrent
// use.
type Documents struct {
	Mesh   *Mesh
	Bucket string // one of the mesh's, see [Names]
}

// Stream is the bucket's.
func (b Documents) Stream() string { return "KV_" + b.Bucket }

// Subject is that of a key, or of a pattern of keys.
func (b Documents) Subject(key string) string { return "$KV." + b.Bucket + "." + key }

// Get returns the document under a key; found is false if the key is missing or deleted.
func (b Documents) Get(ctx context.Context, key string) (data []byte, revision uint64, found bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, documentTimeout)
	defer cancel()
	s, err := b.Mesh.JetStream().Stream(ctx, b.Stream())
	if err != nil {
		return nil, 0, false, fmt.Errorf("mesh: open bucket %s: %w", b.Bucket, err)
	}
	msg, err := s.GetLastMsgForSubject(ctx, b.Subject(key))
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil, 0, false, nil
	}
	if err != nil {
		return nil, 0, false, fmt.Errorf("mesh: read bucket %s: %w", b.Bucket, err)
	}
	if msg.Header.Get("KV-Operation") != "" {
		return nil, msg.Sequence, false, nil
	}
	return msg.Data, msg.Sequence, true, nil
}

// Put stores data under a key whose revision is still the given one, else [ErrConflict]; nil deletes. It ends after ttl;
// 0 means never.
func (b Documents) Put(ctx context.Context, key string, data []byte, revision uint64, ttl time.Duration) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, documentTimeout)
	defer cancel()
	msg := &nats.Msg{Subject: b.Subject(key), Data: data}
	if data == nil {
		msg.Header = nats.Header{"KV-Operation": {"DEL"}}
		ttl = time.Hour
	}
	opts := []jetstream.PublishOpt{jetstream.WithExpectLastSequencePerSubject(revision)}
	if ttl > 0 {
		opts = append(opts, jetstream.WithMsgTTL(max(ttl.Truncate(time.Second), time.Second)))
	}
	ack, err := b.Mesh.JetStream().PublishMsg(ctx, msg, opts...)
	if IsConflict(err) {
		return 0, ErrConflict
	}
	if err != nil {
		return 0, fmt.Errorf("mesh: write bucket %s: %w", b.Bucket, err)
	}
	return ack.Sequence, nil
}

// All calls fn with everything whose key matches a pattern.
func (b Documents) All(ctx context.Context, pattern string, fn func(key string, data []byte, revision uint64)) error {
	ctx, cancel := context.WithTimeout(ctx, 2*documentTimeout)
	defer cancel()
	err := b.source(pattern).All(ctx, func(msg *read.Message) bool {
		if !msg.Deleted() {
			fn(strings.TrimPrefix(msg.Subject, b.Subject("")), msg.Data, msg.Seq)
		}
		return true
	})
	if err != nil {
		return fmt.Errorf("mesh: list bucket %s: %w", b.Bucket, err)
	}
	return nil
}

func (b Documents) source(pattern string) read.Source {
	return read.Source{JS: b.Mesh.js, Stream: b.Stream(), Subject: b.Subject(pattern)}
}

// Watch calls fn when it has read the bucket, and then whenever a document whose key matches a pattern is stored or deleted, until ctx
// ends. fn must return soon.
func (b Documents) Watch(ctx context.Context, pattern string, fn func()) error {
	documents, current := b.source(pattern), false
	documents.HeadersOnly = true
	documents.Follow(ctx, read.Follower{
		Failed: func(err error) {
			logFault(b.Mesh.log, err).Str("bucket", b.Bucket).Msg("cannot watch the bucket, retrying")
		},
		Begin: func() { current = false },
		Take: func(*read.Message) {
			if current {
				fn()
			}
		},
		Current: func(read.Moment) {
			if !current {
				current = true
				fn()
			}
		},
	})
	return nil
}
