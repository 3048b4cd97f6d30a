package client

import (
	"context"
	"iter"
)

// page holds the fields common to all lists of the API.
type page[T any] struct {
	Items      []T    `json:"items"`
	NextCursor string `json:"nextCursor"`
}

// pages iterates over all items of a paginated list, starting at the cursor in params if there is one. It stops at the
// first error.
func pages[T any](ctx context.Context, c *Client, params any, path ...string) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var next struct {
			Cursor string `form:"cursor"`
		}
		for {
			p, err := get[page[T]](ctx, c, []any{params, next}, path...)
			if err == nil && p.NextCursor != "" && p.NextCursor == next.Cursor {
				err = newError("", "No end", "the server's list does not advance", ErrForeign)
			}
			if err != nil {
				yield(*new(T), err)
				return
			}
			for _, item := range p.Items {
				if !yield(item, nil) {
					return
				}
			}
			next.Cursor = p.NextCursor
			if next.Cursor == "" {
				return
			}
		}
	}
}
