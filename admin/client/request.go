package client

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"time"

	"jetmesh/admin/internal/rawjson"
)

const basePath = "/api/v1/admin/outbox"

// A request is a prepared HTTP request that can be resent.
type request struct {
	method, url string
	header      http.Header
	body        []byte
}

func (c *Client) request(ctx context.Context, method string, body, params any, path []string) (r request, err error) {
	r = request{method: method, url: strings.TrimSuffix(c.url, "/") + basePath, header: http.Header{}}
	for _, part := range path {
		if part == "" || part == "." || part == ".." { // such a segment would change the request's path
			return r, invalidArgument("id", fmt.Sprintf("must not be %q", part))
		}
		r.url += "/" + url.PathEscape(part)
	}
	query := url.Values{}
	if outbox := c.outboxOf(ctx); outbox != "" {
		query.Set("outbox", outbox)
	}
	encodeParams(params, query, r.header)
	if len(query) > 0 {
		r.url += "?" + query.Encode()
	}
	r.header.Set("Accept", "application/json, application/problem+json")
	r.header.Set("User-Agent", "jetmesh")
	if c.token != "" {
		r.header.Set("Authorization", "Bearer "+c.token)
	}
	if method != http.MethodGet && r.header.Get(headerIdempotencyKey) == "" {
		r.header.Set(headerIdempotencyKey, rand.Text())
	}
	if body != nil {
		r.header.Set("Content-Type", "application/json")
		if r.body, err = rawjson.Marshal(body); err != nil {
			return r, invalidArgument("body", err.Error())
		}
	}
	return r, nil
}

const headerIdempotencyKey = "Idempotency-Key"

// encodeParams encodes the parameters that are set: fields with a form tag into the query, fields with only a json tag
// into headers.
func encodeParams(params any, query url.Values, header http.Header) {
	v := reflect.ValueOf(params)
	if v.Kind() == reflect.Slice {
		for i := range v.Len() {
			encodeParams(v.Index(i).Interface(), query, header)
		}
	}
	if v.Kind() != reflect.Struct {
		return
	}
	for field, value := range v.Fields() {
		if value.IsZero() {
			continue
		}
		if name, _, _ := strings.Cut(field.Tag.Get("form"), ","); name != "" {
			query[name] = paramValues(value)
		} else {
			name, _, _ = strings.Cut(field.Tag.Get("json"), ",")
			header[http.CanonicalHeaderKey(name)] = paramValues(value)
		}
	}
}

// paramValues formats a parameter as strings: one for a scalar, one per element for a slice.
func paramValues(v reflect.Value) (all []string) {
	v = reflect.Indirect(v)
	if v.Kind() == reflect.Slice {
		for i := range v.Len() {
			all = append(all, paramValues(v.Index(i))...)
		}
		return all
	}
	if t, ok := v.Interface().(time.Time); ok {
		return []string{t.Format(time.RFC3339Nano)}
	}
	return []string{fmt.Sprint(v.Interface())}
}
