// Package client calls the admin API: it inspects events and failures, replays or skips events, and pauses
// subscriptions.
//
//	c, err := client.New(client.Config{URL: "http://127.0.0.1:8080", Token: os.Getenv("JETMESH_TOKEN")})
//	…
//	for event, err := range c.Events(ctx, client.ListEventsParams{Status: client.Statuses{client.EventStatusFailed}}) {
//
// Every API operation except browser sessions is a method of [Client]. Parameters are optional: omit them, or pass one
// parameter struct. A paginated list has two methods: ListEvents returns one page, and Events iterates over all pages.
//
// A request that gets no response, or the status 429, 502, 503 or 504, is retried until [Config].Timeout expires, with
// at most five tries in total. Every write carries an Idempotency-Key, generated unless the parameters set one, so a
// retry gets the first try's answer. After a 5xx the server runs the action again, and answers [CodeTransition] if the
// first try had completed it. Every error from a call is an [*Error].
package client

//go:generate go run github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen@v2.8.2 -config generate.yaml ../openapi.yaml
