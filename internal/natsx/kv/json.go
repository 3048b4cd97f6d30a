package kv

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"jetmesh/internal/natsx/natsconn"
	"jetmesh/internal/retry"
)

// maxTries bounds how often a write is repeated after a conflict.
const maxTries = 10

// tries yields once for each try of a write, with growing pauses from the third on. A cluster reports a conflict for as
// long as it replicates another write of the key.
func tries(ctx context.Context) func(yield func() bool) {
	return func(yield func() bool) {
		for n := 0; n < maxTries && yield(); n++ {
			if n > 0 && n < maxTries-1 {
				retry.Sleep(ctx, retry.Delay(n, 10*time.Millisecond, time.Second)) // if ctx ends, the next try says so
			}
		}
	}
}

// Load reads a key like [Bucket.Get], and decodes its JSON into value.
func (b *Bucket) Load(ctx context.Context, key string, value any) (revision uint64, found bool, err error) {
	data, revision, found, err := b.Get(ctx, key)
	if found {
		err = b.Explain("decode", key, json.Unmarshal(data, value))
	}
	return revision, found && err == nil, err
}

// Save encodes value as JSON, and writes it like [Bucket.Put]. A nil value deletes the key.
func (b *Bucket) Save(ctx context.Context, key string, value any, revision uint64) (err error) {
	var data []byte
	if value != nil {
		if data, err = json.Marshal(value); err != nil {
			return b.Explain("encode", key, err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, natsconn.PublishTimeout)
	defer cancel()
	_, err = b.Put(ctx, key, data, revision)
	return err
}

// Change reads a key, lets fn change its value, and stores it unless fn reports false; it retries after a conflict.
func Change[T any](ctx context.Context, b *Bucket, key string, fn func(value *T, found bool) (store bool)) (T, error) {
	for range tries(ctx) {
		var value T
		revision, found, err := b.Load(ctx, key, &value)
		if err != nil || !fn(&value, found) {
			return value, err
		}
		if err := b.Save(ctx, key, value, revision); !errors.Is(err, ErrConflict) {
			return value, err
		}
	}
	return *new(T), b.Explain("write", key, ErrConflict)
}

// DeleteUnless deletes a key unless keep returns true for its value. It retries after a conflict.
func DeleteUnless[T any](ctx context.Context, b *Bucket, key string, keep func(T) bool) error {
	for range tries(ctx) {
		var value T
		revision, found, err := b.Load(ctx, key, &value)
		if err != nil || !found || keep(value) {
			return err
		}
		if err := b.Save(ctx, key, nil, revision); !errors.Is(err, ErrConflict) {
			return err
		}
	}
	return b.Explain("delete", key, ErrConflict)
}

// Set stores a JSON document, overwriting any existing value.
func (b *Bucket) Set(ctx context.Context, key string, value any) error {
	_, err := Change(ctx, b, key, func(stored *any, _ bool) bool { *stored = value; return true })
	return err
}

// Delete deletes keys unconditionally, in the given order.
func (b *Bucket) Delete(ctx context.Context, keys ...string) error {
	for _, key := range keys {
		if err := DeleteUnless(ctx, b, key, func(any) bool { return false }); err != nil {
			return err
		}
	}
	return nil
}

// Under decodes all documents whose key is prefix plus one token, and returns them by that token.
func Under[T any](ctx context.Context, b *Bucket, prefix string) (map[string]T, error) {
	all := map[string]T{}
	var broken error
	err := b.All(ctx, prefix+"*", func(key string, data []byte, _ uint64) {
		var value T
		if err := json.Unmarshal(data, &value); err != nil {
			broken = b.Explain("decode", key, err)
			return
		}
		all[strings.TrimPrefix(key, prefix)] = value
	})
	return all, errors.Join(err, broken)
}
