package bus

import (
	"cmp"

	"golang.org/x/sync/errgroup"
)

// maxInFlight limits the concurrent requests of one call of [EachTogether].
const maxInFlight = 32

// Together runs independent requests concurrently, so that their round trips overlap. It waits for all of them, and
// returns the first error in argument order.
func Together(requests ...func() error) error {
	return EachTogether(len(requests), func(i int) error { return requests[i]() })
}

// EachTogether is [Together] for n requests of one kind.
func EachTogether(n int, request func(i int) error) error {
	errs := make([]error, n)
	var group errgroup.Group
	group.SetLimit(maxInFlight)
	for i := range n {
		group.Go(func() error { errs[i] = request(i); return nil })
	}
	_ = group.Wait() // the errors are in errs
	return cmp.Or(errs...)
}
