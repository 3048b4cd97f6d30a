// Package client calls the admin API: it inspects events and failures, replays or skips events, and pauses subscriptions.
//
//	c, err := client.New(client.Config{URL: "http://127.0.0.1:8080", Token: os.Getenv("JETMESH_TOKEN")})
//	…
//	for event, err := range c.Events(ctx, client.ListEventsParams{Status: client.Statuses{client.EventStatusFailed}}) {
//
// Each operation of the API is a method of [Client], except for browser sessions. Parameters are optional: leave them out, or give
// one struct of them. A list in pages has two methods: ListEvents returns one, Events goes through all.
//
// A request that gets no answer, or 429, 502, 503 or 504, is sent again until [Config].Timeout ends, five times at most.
// Its Idempotency-Key, a new one unless the parameters have one, keeps it from being done twice. Every error of a call is
// an [*Error].
package client

//go:generate go run github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen@v2.8.2 -config generate.yaml ../openapi.yaml
