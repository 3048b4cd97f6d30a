package mesh

import (
	"cmp"

	"golang.org/x/sync/errgroup"
)

// togetherMost bounds the requests that one call of [eachTogether] has under way.
const togetherMost = 32

// together runs independent requests side by side, so that they share a round trip. It waits for all of them, and returns the
// first error in the order of its arguments.
func together(requests ...func() error) error {
	return eachTogether(len(requests), func(i int) error { return requests[i]() })
}

// eachTogether is [together] for n requests of one kind.
func eachTogether(n int, request func(i int) error) error {
	errs := make([]error, n)
	var group errgroup.Group
	group.SetLimit(togetherMost)
	for i := range n {
		group.Go(func() error { errs[i] = request(i); return nil })
	}
	_ = group.Wait() // the errors are in errs
	return cmp.Or(errs...)
}

// trySend sends without blocking. If the channel is full, the value is dropped.
func trySend[T any](ch chan<- T, value T) {
	select {
	case ch <- value:
	default:
	}
}
