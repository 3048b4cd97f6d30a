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
// The code is in the packages under internal. Each imports only packages that are listed after it.
//
//	server                    HTTP: limits, authentication, routing, exports
//	overview, trace           handlers for the mesh's health, and for the timeline of one id
//	webhooks, bulk, ops       handlers for webhook endpoints, for jobs, and for all other records
//	hooktaps, sagadeaths      background work for webhook endpoints and dead sagas
//	snapshot                  the cached state of the mesh
//	handler                   the dependencies and types that all handlers share
//	jobs, erase               bulk actions and erasure
//	audit, access             the audit log; tokens and permissions
//	idempotency, spec         stored responses; request validation
//	bucket, redact, render    the bucket mesh-admin; hidden fields; conversions to API types
//	problem, charts, rawjson  error responses; the charts' table; JSON that keeps payloads unchanged
//
// To add an operation, describe it in openapi.yaml, run `go generate ./admin/client`, write its handler, and add the
// handler to the table in internal/server/operations.go.
package admin
