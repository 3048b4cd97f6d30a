// Package erase removes one aggregate's payloads, headers and error texts from an outbox's tables and from the mesh's
// streams and buckets. It finds everything first, so that it can refuse before it changes anything.
package erase
