package mesh

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"jetmesh/internal/read"
)

// A handle is a bucket's stream, opened at its first use: a read is one request then.
type handle struct {
	js     jetstream.JetStream
	name   string
	opened *atomic.Pointer[jetstream.Stream]
}

// use calls fn with the stream. After a fault the stream is reopened: it may have been recreated with other settings.
func (h handle) use(ctx context.Context, fn func(jetstream.Stream) error) error {
	known := h.opened.Load()
	if known == nil {
		s, err := h.js.Stream(ctx, h.name)
		if err != nil {
			return err
		}
		known = &s
		h.opened.Store(known)
	}
	err := fn(*known)
	if err != nil && !errors.Is(err, jetstream.ErrMsgNotFound) {
		h.opened.CompareAndSwap(known, nil)
	}
	return err
}

// last is the newest message of a subject.
func (h handle) last(ctx context.Context, subject string) (msg *jetstream.RawStreamMsg, err error) {
	err = h.use(ctx, func(s jetstream.Stream) (err error) {
		msg, err = s.GetLastMsgForSubject(ctx, subject)
		return err
	})
	return msg, err
}

// floors is the KV bucket mesh-floors: checkpoints under the durable's name, claims under
// owner.<consumer> and name.<subscription>. Reads ask the leader, writes are compare-and-set.
type checkpoints struct {
	js     jetstream.JetStream
	names  Names
	opened *atomic.Pointer[jetstream.Stream]
}

func (f checkpoints) subject(key string) string { return "$KV." + f.names.FloorsBucket() + "." + key }

// get decodes the document under a key into value; the revision is 0 if the key never existed.
func (f checkpoints) get(ctx context.Context, key string, value any) (revision uint64, found bool, err error) {
	msg, err := handle{f.js, "KV_" + f.names.FloorsBucket(), f.opened}.last(ctx, f.subject(key))
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return 0, false, nil
	}
	if err != nil {
		return 0, false, fmt.Errorf("mesh: read checkpoint %s: %w", key, err)
	}
	if msg.Header.Get("KV-Operation") != "" {
		return msg.Sequence, false, nil // deleted
	}
	if err := json.Unmarshal(msg.Data, value); err != nil {
		return 0, false, fmt.Errorf("mesh: decode checkpoint %s: %w", key, err)
	}
	return msg.Sequence, true, nil
}

// put stores value under a key whose revision is still the given one, else [ErrConflict]; nil deletes.
func (f checkpoints) put(ctx context.Context, key string, value any, revision uint64) error {
	msg := &nats.Msg{Subject: f.subject(key)}
	if value == nil {
		msg.Header = nats.Header{"KV-Operation": {"DEL"}}
	} else {
		var err error
		if msg.Data, err = json.Marshal(value); err != nil {
			return fmt.Errorf("mesh: encode checkpoint %s: %w", key, err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	_, err := f.js.PublishMsg(ctx, msg, jetstream.WithExpectLastSequencePerSubject(revision))
	if IsConflict(err) {
		return ErrConflict
	}
	if err != nil {
		return fmt.Errorf("mesh: write checkpoint %s: %w", key, err)
	}
	return nil
}

// change reads a key, lets fn change its value, and stores it unless fn reports false; it retries after a conflict.
func change[T any](ctx context.Context, f checkpoints, key string, fn func(value *T, found bool) (store bool)) (T, error) {
	for range 10 {
		var value T
		revision, found, err := f.get(ctx, key, &value)
		if err != nil || !fn(&value, found) {
			return value, err
		}
		if err := f.put(ctx, key, value, revision); !errors.Is(err, ErrConflict) {
			return value, err
		}
	}
	return *new(T), fmt.Errorf("mesh: write checkpoint %s: %w", key, ErrConflict)
}

// remove deletes a key unless keep says that it has another holder.
func remove[T any](ctx context.Context, f checkpoints, key string, keep func(T) bool) error {
	for range 10 {
		var value T
		revision, found, err := f.get(ctx, key, &value)
		if err != nil || !found || keep(value) {
			return err
		}
		if err := f.put(ctx, key, nil, revision); !errors.Is(err, ErrConflict) {
			return err
		}
	}
	return fmt.Errorf("mesh: delete checkpoint %s: %w", key, ErrConflict)
}

// markersAtOnce bounds the markers that one call of [Mesh.ForgetDeleted] purges.
const markersAtOnce = 10_000

// ForgetDeleted purges the checkpoint bucket's delete markers that are older than a given time. Without it every process
// that ever ran leaves one. It needs the rights of the admin.
func (m *Mesh) ForgetDeleted(ctx context.Context, before time.Time) error {
	markers := read.Source{JS: m.js, Stream: "KV_" + m.Names.FloorsBucket(), Subject: m.checkpoints.subject(">"), HeadersOnly: true}
	var old []storedKey
	err := markers.All(ctx, func(msg *read.Message) bool {
		if msg.Deleted() && msg.Time.Before(before) {
			old = append(old, storedKey{msg.Subject, msg.Seq})
		}
		return len(old) < markersAtOnce
	})
	if err != nil {
		return fmt.Errorf("mesh: list checkpoints: %w", err)
	}
	return m.purgeKeys(ctx, markers.Stream, old)
}

// A storedKey is a key of a bucket, and the revision that was read.
type storedKey struct {
	subject  string
	revision uint64
}

// purgeKeys deletes keys up to the revisions that were read: later writes stay.
func (m *Mesh) purgeKeys(ctx context.Context, stream string, keys []storedKey) error {
	if len(keys) == 0 {
		return nil
	}
	s, err := m.js.Stream(ctx, stream)
	if err != nil {
		return fmt.Errorf("mesh: open stream %s: %w", stream, err)
	}
	purging, ctx := errgroup.WithContext(ctx)
	purging.SetLimit(16)
	for _, k := range keys {
		purging.Go(func() error {
			if err := s.Purge(ctx, jetstream.WithPurgeSubject(k.subject), jetstream.WithPurgeSequence(k.revision+1)); err != nil {
				return fmt.Errorf("mesh: delete %s: %w", k.subject, err)
			}
			return nil
		})
	}
	return purging.Wait()
}

// halfFull reports whether the bucket is known to have less room left than it holds.
func (f checkpoints) halfFull(ctx context.Context) bool {
	s, err := f.js.Stream(ctx, "KV_"+f.names.FloorsBucket())
	if err != nil {
		return false
	}
	info := s.CachedInfo()
	return info.Config.MaxBytes > 0 && info.State.Bytes > uint64(info.Config.MaxBytes)/2
}

// all calls fn with the key and value of everything whose key matches a pattern.
func (f checkpoints) all(ctx context.Context, pattern string, fn func(key string, data []byte)) error {
	all := read.Source{JS: f.js, Stream: "KV_" + f.names.FloorsBucket(), Subject: f.subject(pattern)}
	err := all.All(ctx, func(msg *read.Message) bool {
		if !msg.Deleted() {
			fn(strings.TrimPrefix(msg.Subject, f.subject("")), msg.Data)
		}
		return true
	})
	if err != nil {
		return fmt.Errorf("mesh: list checkpoints: %w", err)
	}
	return nil
}
