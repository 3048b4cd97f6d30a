package bus

import (
	"cmp"

	"golang.org/x/sync/errgroup"
)

// togetherMost bounds the requests that one call of [EachTogether] has under way.
const togetherMost = 32

// Together runs independent requests side by side, so that they share a round trip. It waits for all of them, and returns the
// first error in the order of its arguments.
func Together(requests ...func() error) error {
	return EachTogether(len(requests), func(i int) error { return requests[i]() })
}

// EachTogether is [Together] for n requests of one kind.
func EachTogether(n int, request func(i int) error) error {
	errs := make([]error, n)
	var group errgroup.Group
	group.SetLimit(togetherMost)
	for i := range n {
		group.Go(func() error { errs[i] = request(i); return nil })
	}
	_ = group.Wait() // the errors are in errs
	return cmp.Or(errs...)
}
