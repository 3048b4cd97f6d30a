// Package admin is the admin API, through which operators inspect and repair an outbox and its mesh.
//
// [New] creates the server. [Admin.Run] does its background work, and [Admin.Serve] handles requests on a listener.
// Both run until their context ends, and keep running through outages of Postgres and NATS. [Admin.Handler] and
// [Admin.FiberHandler] serve the API and the console in your own server instead. [Tokens] manages the API's tokens,
// [Eraser] erases an aggregate's data, and [Health] serves the health checks.
//
// The API is specified in openapi.yaml, which the server also serves at GET /openapi.json. Package client is its Go
// client. Handlers get only authorized and validated requests, and no action runs without an audit entry.
//
// # Layout
//
// The code is in the packages under internal. Package server there has the routes.
//
// To add an operation, describe it in openapi.yaml, run `go generate ./admin/client`, write its handler, and add the
// handler to the table in internal/server/operations.go.
package admin
