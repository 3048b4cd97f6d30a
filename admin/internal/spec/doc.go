// Package spec reads openapi.yaml. It matches a request to its operation, validates the parameters and the body
// against the operation's schemas, and normalizes ids and times.
package spec
