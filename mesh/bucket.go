package mesh

import (
	"context"

	"jetmesh/internal/kv"
)

// checkpoints is the bucket mesh-floors: checkpoints under the durable's name, claims under owner.<consumer> and name.<subscription>.
type checkpoints struct{ *kv.Bucket }

func (f checkpoints) get(ctx context.Context, key string, value any) (uint64, bool, error) {
	return f.Load(ctx, key, value)
}

func (f checkpoints) put(ctx context.Context, key string, value any, revision uint64) error {
	return f.Save(ctx, key, value, revision)
}

func change[T any](ctx context.Context, f checkpoints, key string, fn func(value *T, found bool) bool) (T, error) {
	return kv.Change(ctx, f.Bucket, key, fn)
}

// halfFull reports whether the bucket is known to have less room left than it holds.
func (f checkpoints) halfFull(ctx context.Context) bool {
	s, err := f.JS.Stream(ctx, f.Stream)
	if err != nil {
		return false
	}
	info := s.CachedInfo()
	return info.Config.MaxBytes > 0 && info.State.Bytes > uint64(info.Config.MaxBytes)/2
}
