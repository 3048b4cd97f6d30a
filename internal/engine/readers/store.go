package readers

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"jetmesh/internal/natsx/floors"
	"jetmesh/internal/natsx/kv"
	"jetmesh/internal/natsx/roster"
)

const (
	// maxBytes bounds a document.
	maxBytes = 768 << 10
	// headerRoom is the part of the server's max_payload that is kept for a message's headers.
	headerRoom = 1 << 10
	// orphanAge is how long a version is kept after its start if its subscription does not exist. The subscription may
	// only be missing for a moment, while it is renamed or its durable is created again.
	orphanAge = time.Hour
)

// ErrNoRoom means that a build's shapes were not stored.
var ErrNoRoom = errors.New("mesh: no room for the shapes: they are too large, or the checkpoint bucket is a quarter full")

// Store adds the build to its subscription's document, unless the document already has it. If starting is true, the
// build becomes the latest version. If there is no room for the shapes, Store returns [ErrNoRoom]. It then stores the
// version without them, so that an older version is not taken for the active one.
func (b *Build) Store(ctx context.Context, bucket *kv.Bucket, subscription string, starting bool, now time.Time) error {
	var refused error
	_, err := kv.Change(ctx, bucket, floors.Readers.Key(subscription), func(d *Document, found bool) bool {
		refused = nil
		have := d.Version(b.Hash)
		v := b.Version
		isLatest := have != nil && have == &d.Versions[len(d.Versions)-1]
		placed := isLatest || have != nil && !starting
		if placed && !have.NoRoom {
			ended := have.EndedAt
			// If the latest version is starting again, no other version has replaced it. So treat the versions without
			// an end time as having stopped when it did.
			for i := 0; starting && i < len(d.Versions); i++ {
				d.Versions[i].EndedAt = cmp.Or(d.Versions[i].EndedAt, ended)
			}
			have.EndedAt = time.Time{}
			return !ended.IsZero()
		}
		v.StartedAt = now.UTC()
		limit := min(maxBytes, int(bucket.JS.Conn().MaxPayload())-headerRoom)
		if (have != nil && !have.NoRoom || hasRoom(ctx, bucket)) && d.put(v, b.shapes, starting || isLatest, limit) {
			return true
		}
		refused = ErrNoRoom
		v.NoRoom = true
		v.Readers = nil
		v.Writers = nil
		return found && !placed && d.put(v, nil, starting, limit)
	})
	return errors.Join(err, refused)
}

// End records that a process that runs this build is stopping.
func (b *Build) End(ctx context.Context, bucket *kv.Bucket, subscription string, now time.Time) error {
	_, err := kv.Change(ctx, bucket, floors.Readers.Key(subscription), func(d *Document, _ bool) bool {
		v := d.Version(b.Hash)
		if v != nil {
			v.EndedAt = now.UTC()
		}
		return v != nil
	})
	return err
}

// hasRoom reports whether the bucket is less than a quarter full. The rest is reserved for checkpoints and process
// records.
func hasRoom(ctx context.Context, bucket *kv.Bucket) bool {
	s, err := bucket.JS.Stream(ctx, bucket.Stream)
	if err != nil {
		return true // the write reports the outage
	}
	info := s.CachedInfo()
	return info.Config.MaxBytes <= 0 || info.State.Bytes < uint64(info.Config.MaxBytes)/4
}

// All reads the documents by subscription. A corrupt document is empty, so that its subscription's shapes are unknown.
func All(ctx context.Context, bucket *kv.Bucket) (map[string]*Document, error) {
	all := map[string]*Document{}
	err := bucket.All(ctx, floors.Readers.Key("*"), func(key string, data []byte, _ uint64) {
		d := new(Document)
		if json.Unmarshal(data, d) != nil {
			d = new(Document)
		}
		all[strings.TrimPrefix(key, string(floors.Readers))] = d
	})
	return all, err
}

// Rename moves a subscription's document to another name. It is idempotent.
func Rename(ctx context.Context, bucket *kv.Bucket, from, to string) error {
	data, _, found, err := bucket.Get(ctx, floors.Readers.Key(from))
	if err != nil || !found {
		return err
	}
	if err := bucket.Set(ctx, floors.Readers.Key(to), json.RawMessage(data)); err != nil {
		return err
	}
	return bucket.Delete(ctx, floors.Readers.Key(from))
}

// Tidy deletes the versions that are no longer active. It also deletes the documents that removed subscriptions have
// left behind.
func Tidy(ctx context.Context, bucket *kv.Bucket, exists func(subscription string) bool, now time.Time) error {
	all, err := All(ctx, bucket)
	if err != nil || len(all) == 0 {
		return err
	}
	processes, err := roster.List(ctx, bucket, now)
	if err != nil {
		return err
	}
	running := Running(processes)
	for name, listed := range all {
		keep := func(d *Document) []Version {
			if len(running[name]) > 0 || exists(name) {
				return d.ActiveVersions(running[name], now)
			}
			return slices.DeleteFunc(slices.Clone(d.Versions), func(v Version) bool { return now.Sub(v.StartedAt) > orphanAge })
		}
		if n := len(keep(listed)); n > 0 && n == len(listed.Versions) {
			continue
		}
		if err := trim(ctx, bucket, name, keep); err != nil && !errors.Is(err, kv.ErrConflict) {
			return err
		}
	}
	return nil
}

func trim(ctx context.Context, bucket *kv.Bucket, subscription string, keep func(*Document) []Version) error {
	data, revision, found, err := bucket.Get(ctx, floors.Readers.Key(subscription))
	if err != nil || !found {
		return err
	}
	var d Document
	if json.Unmarshal(data, &d) != nil || len(keep(&d)) == 0 {
		return bucket.Save(ctx, floors.Readers.Key(subscription), nil, revision)
	}
	d.Versions = keep(&d)
	d.dropUnusedShapes()
	return bucket.Save(ctx, floors.Readers.Key(subscription), d, revision)
}
