package kv

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/natsx/streamread"
)

// ErrConflict means that a key no longer has the expected revision.
var ErrConflict = errors.New("mesh: the record was changed concurrently")

// IsConflict reports whether err is a failed compare-and-set: code 10071 from a single server, or 10164 from a cluster
// under contention.
func IsConflict(err error) bool {
	var api *jetstream.APIError
	return errors.As(err, &api) && (api.ErrorCode == jetstream.JSErrCodeStreamWrongLastSequence || api.ErrorCode == 10164)
}

// A Bucket reads and writes the keys of one KV bucket. It is safe for concurrent use.
type Bucket struct {
	streamread.Handle
	Secret bool // leave keys out of error messages

	name string
}

// Stream returns the name of the stream that stores a bucket.
func Stream(bucket string) string { return "KV_" + bucket }

// Subject returns the subject of a key, or of a pattern of keys, in a bucket.
func Subject(bucket, key string) string { return "$KV." + bucket + "." + key }

// Open returns a handle without sending a request. Reuse it for reads: only the first read looks the stream up.
func Open(js jetstream.JetStream, name string) *Bucket {
	return &Bucket{Handle: streamread.Handle{JS: js, Stream: Stream(name)}, name: name}
}

// Subject returns the subject of a key, or of a pattern of keys.
func (b *Bucket) Subject(key string) string { return Subject(b.name, key) }

// Key is the inverse of Subject.
func (b *Bucket) Key(subject string) string { return strings.TrimPrefix(subject, b.Subject("")) }

// Source selects the keys that match a pattern for reading or following, including their delete markers.
func (b *Bucket) Source(pattern string) streamread.Source {
	return streamread.Source{JS: b.JS, Stream: b.Stream, Subject: b.Subject(pattern)}
}

// Explain adds the operation to an error, and turns a lost compare-and-set into [ErrConflict].
func (b *Bucket) Explain(operation, key string, err error) error {
	switch {
	case err == nil:
		return nil
	case IsConflict(err):
		return ErrConflict
	case b.Secret:
		return fmt.Errorf("mesh: %s bucket %s: %w", operation, b.name, err)
	}
	return fmt.Errorf("mesh: %s %s in bucket %s: %w", operation, key, b.name, err)
}

// Get reads a key. For a deleted key it returns the revision of the delete marker, and for an unknown key 0.
func (b *Bucket) Get(ctx context.Context, key string) (data []byte, revision uint64, found bool, err error) {
	var msg *jetstream.RawStreamMsg
	err = b.Use(ctx, func(s jetstream.Stream) (err error) {
		msg, err = s.GetLastMsgForSubject(ctx, b.Subject(key))
		return err
	})
	switch {
	case errors.Is(err, jetstream.ErrMsgNotFound):
		return nil, 0, false, nil
	case err != nil:
		return nil, 0, false, b.Explain("read", key, err)
	case msg.Header.Get("KV-Operation") != "":
		return nil, msg.Sequence, false, nil
	}
	return msg.Data, msg.Sequence, true, nil
}

// Message builds the message that stores data under a key if the key still has the given revision. Nil data deletes the
// key.
func (b *Bucket) Message(key string, data []byte, revision uint64) *nats.Msg {
	header := nats.Header{jetstream.ExpectedLastSubjSeqHeader: {strconv.FormatUint(revision, 10)}}
	if data == nil {
		header.Set("KV-Operation", "DEL")
	}
	return &nats.Msg{Subject: b.Subject(key), Header: header, Data: data}
}

// Put publishes [Bucket.Message] and returns the new revision, or [ErrConflict].
func (b *Bucket) Put(ctx context.Context, key string, data []byte, revision uint64, opts ...jetstream.PublishOpt) (uint64, error) {
	ack, err := b.JS.PublishMsg(ctx, b.Message(key, data, revision), opts...)
	if err != nil {
		return 0, b.Explain("write", key, err)
	}
	return ack.Sequence, nil
}

// All calls fn with every key that matches a pattern and is not deleted.
func (b *Bucket) All(ctx context.Context, pattern string, fn func(key string, data []byte, revision uint64)) error {
	return b.Explain("list", pattern, b.Source(pattern).All(ctx, func(msg *streamread.Message) bool {
		if !msg.Deleted() {
			fn(b.Key(msg.Subject), msg.Data, msg.Seq)
		}
		return true
	}))
}
