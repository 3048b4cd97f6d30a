// Package api holds the types and client of the first release's admin API. It is frozen for existing programs, and
// lacks later operations and fields.
//
// Deprecated: use package client.
package api
