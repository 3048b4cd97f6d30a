package api

import (
	"context"
	"maps"
	"net/http"
	"slices"
)

// LeaveOutEmpty removes the empty values that a [Client] sends for unset parameters, because the server rejects them.
// Install it in every client:
//
//	api.NewClient(url, api.WithRequestEditorFn(api.LeaveOutEmpty))
func LeaveOutEmpty(_ context.Context, r *http.Request) error {
	isEmpty := func(_ string, values []string) bool {
		return !slices.ContainsFunc(values, func(v string) bool { return v != "" && v != "0001-01-01T00:00:00Z" })
	}
	query := r.URL.Query()
	maps.DeleteFunc(query, isEmpty)
	if query.Get("limit") == "0" {
		query.Del("limit")
	}
	r.URL.RawQuery = query.Encode()
	maps.DeleteFunc(r.Header, isEmpty)
	return nil
}
