// Package operate holds the shared parts of the commands that call the admin API: errors with exit codes and advice, terminal-safe
// text, tables and progress.
package operate

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"

	"jetmesh/admin/client"
)

// An Answer is a response of the admin API.
type Answer[T any] struct {
	Value T
	Body  []byte // as it came: JSON
	ETag  string
}

// Ask makes a call. An error is an [Error].
func Ask[T any](ctx context.Context, call func(context.Context) (T, error)) (a Answer[T], err error) {
	var r client.Response
	a.Value, err = call(client.WithResponse(ctx, &r))
	a.Body, a.ETag = r.Body, r.Header.Get("ETag")
	return a, explain(err)
}

// WithETag is the body with the ETag that came beside it, as its first field.
func (a Answer[T]) WithETag() []byte {
	rest, object := bytes.CutPrefix(bytes.TrimSpace(a.Body), []byte("{"))
	tag, err := json.Marshal(a.ETag)
	if a.ETag == "" || !object || err != nil {
		return a.Body
	}
	if rest[0] != '}' {
		tag = append(tag, ',')
	}
	return slices.Concat([]byte(`{"etag":`), tag, rest)
}
