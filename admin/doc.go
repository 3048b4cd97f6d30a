// Package admin is the admin API, through which operators inspect and repair an outbox and its mesh.
//
// Its specification is openapi.yaml, which the running server serves at GET /openapi.json, and from which the types of package
// client are generated. A request passes, in this order:
//
//	limits → host, origin → token → permission → the spec's schemas → Idempotency-Key → audit log → the operation's method
//
// Operations get only validated requests. No action runs without an audit entry. Only problem.go maps errors to responses.
// [Admin.Run] keeps tokens, failure records and commands in memory, [Admin.Serve] answers on a socket; both end with their context
// and wait out faults of Postgres and NATS.
//
// To add an operation: describe it in openapi.yaml, run `go generate ./admin/client`, write its method, and name it in operation.go.
package admin
