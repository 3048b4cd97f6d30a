package mesh

import (
	"cmp"
	"math/rand/v2"
	"time"

	"jetmesh/internal/message/bounds"
	"jetmesh/internal/retry"
)

// Backoff is the delay between attempts: exponential with full jitter. Before retry n
// (from 1) the delay is random between 0 and min(Cap, Base·2ⁿ⁻¹), so that events that
// failed together do not come back together.
type Backoff struct {
	Base time.Duration // longest delay before the first retry; default 1s
	Cap  time.Duration // longest delay before any retry; default 10min
}

// Delay returns a random delay before the given retry, counted from 1. Zero fields mean their defaults.
func (b Backoff) Delay(retry int) time.Duration {
	return b.withDefaults().delay(max(retry, 1))
}

func (b Backoff) withDefaults() Backoff {
	return Backoff{Base: cmp.Or(b.Base, bounds.DefaultBackoffBase), Cap: cmp.Or(b.Cap, bounds.DefaultBackoffCap)}
}

func (b Backoff) delay(n int) time.Duration {
	return rand.N(retry.Delay(n, b.Base, b.Cap) + 1)
}

// Validate checks the bounds; zero values stand for their defaults.
func (b Backoff) Validate() error {
	b = b.withDefaults()
	if b.Base < 0 || b.Cap < b.Base || b.Cap > bounds.MaxWait {
		return fieldErrorf("backoff", "must be positive, with a cap between the base and 1000h, not %v", b)
	}
	return nil
}
