// Package server serves the admin API and the console over HTTP. A request passes these steps in order:
//
//	limits → host and origin → token → permission → schemas → Idempotency-Key → audit log → handler
//
// The table in operations.go names the handler of each operation. This package also streams exports.
package server
