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
	Body  []byte // the raw JSON
	ETag  string
}

// Call runs one request of the admin API client, and also captures the raw body and the ETag. It converts the client's
// errors to [Error].
func Call[T any](ctx context.Context, call func(context.Context) (T, error)) (a Answer[T], err error) {
	var r client.Response
	a.Value, err = call(client.WithResponse(ctx, &r))
	a.Body = r.Body
	a.ETag = r.Header.Get("ETag")
	return a, fromClientError(err)
}

// WithETag returns the body with the response's ETag inserted as its first field.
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
