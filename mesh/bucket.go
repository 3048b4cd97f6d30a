package mesh

import (
	"context"

	"jetmesh/internal/jsx/kv"
)

// Checkpoints is the bucket mesh-floors: checkpoints under the durable's name, claims under owner.<consumer> and name.<subscription>.
type Checkpoints struct{ *kv.Bucket }

// halfFull reports whether the bucket is known to have less room left than it holds.
func (f Checkpoints) halfFull(ctx context.Context) bool {
	s, err := f.JS.Stream(ctx, f.Stream)
	if err != nil {
		return false
	}
	info := s.CachedInfo()
	return info.Config.MaxBytes > 0 && info.State.Bytes > uint64(info.Config.MaxBytes)/2
}
