package kv

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/retry"
)

// requestTimeout limits each request of [Set.Add], even if the caller's deadline is later.
const requestTimeout = 3 * time.Second

// A Set is the keys of a bucket that match a pattern. It enforces limits on their number across processes, without a
// lock that a crash could leave behind. It is safe for concurrent use.
type Set struct {
	bucket  *Bucket
	pattern string
	lock    chan struct{} // serialises callers in this process, so that they do not conflict with each other
}

// OpenSet returns a handle for the keys of a bucket that match a pattern. It sends no request.
func OpenSet(js jetstream.JetStream, bucket, pattern string) *Set {
	b := Open(js, bucket)
	b.Secret = true
	return &Set{bucket: b, pattern: pattern, lock: make(chan struct{}, 1)}
}

// Add stores a new key with the value that admit returns. admit reads the set, and returns an error if the set is full.
// The server accepts the write only if no key of the set has changed since admit began; otherwise Add retries until ctx
// ends.
func (s *Set) Add(ctx context.Context, key string, admit func() ([]byte, error)) (revision uint64, err error) {
	select {
	case s.lock <- struct{}{}:
		defer func() { <-s.lock }()
	case <-ctx.Done():
		return 0, s.bucket.Explain("write", key, ctx.Err())
	}
	for {
		last, err := s.lastChange(ctx)
		if err != nil {
			return 0, err
		}
		data, err := admit()
		if err != nil {
			return 0, err
		}
		if revision, err = s.put(ctx, key, data, last); !errors.Is(err, ErrConflict) {
			return revision, err
		}
		retry.Sleep(ctx, rand.N(20*time.Millisecond))
		if ctx.Err() != nil {
			return 0, err
		}
	}
}

func (s *Set) lastChange(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, revision, _, err := s.bucket.Get(ctx, s.pattern)
	return revision, err
}

func (s *Set) put(ctx context.Context, key string, data []byte, last uint64) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	msg := &nats.Msg{Subject: s.bucket.Subject(key), Data: data}
	ack, err := s.bucket.JS.PublishMsg(ctx, msg, jetstream.WithExpectLastSequenceForSubject(last, s.bucket.Subject(s.pattern)))
	if err != nil {
		return 0, s.bucket.Explain("write", key, err)
	}
	return ack.Sequence, nil
}
