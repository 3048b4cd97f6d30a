//go:build unix

package drill

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"

	"jetmesh/internal/retry"
)

// cutPower kills the single NATS server, and sets each stream and bucket back by its own amount: by f.Size, by half of
// that, or not at all.
func (s *servers) cutPower(ctx context.Context, f Fault, seed uint64) error {
	node, synced := s.node(f.Target), filepath.Join(filepath.Dir(s.natsConfig), "synced")
	defer os.RemoveAll(synced)
	const copies = 2
	for i := range copies {
		if err := node.Pause(); err != nil {
			return err
		}
		if err := errors.Join(os.CopyFS(filepath.Join(synced, strconv.Itoa(i)), os.DirFS(node.Store)), node.Resume()); err != nil {
			return err
		}
		retry.Sleep(ctx, f.Size/copies)
	}
	node.Kill()
	streams, err := filepath.Glob(filepath.Join(node.Store, "jetstream", "*", "streams", "*"))
	r := rand.New(rand.NewPCG(seed, uint64(f.At)))
	for _, dir := range streams {
		if i := r.IntN(copies + 1); i < copies {
			err = errors.Join(err, os.RemoveAll(dir))
			old := filepath.Join(synced, strconv.Itoa(i), dir[len(node.Store):])
			if moved := os.Rename(old, dir); !errors.Is(moved, os.ErrNotExist) { // a new stream is lost whole
				err = errors.Join(err, moved)
			}
		}
	}
	retry.Sleep(ctx, f.For)
	return errors.Join(err, node.Restart(ctx))
}
