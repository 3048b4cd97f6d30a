// Package api holds the types and client of the admin API of release 0.1. It is frozen for existing programs, and
// lacks later operations and fields.
//
// Deprecated: use package client.
package api
