// Package kv reads and writes JetStream KV buckets. Reads go to the stream's leader, so they never return an outdated
// value, and writes are compare-and-set. A [Bucket] handles bytes and JSON documents, and a [Set] limits the number of
// keys across processes.
package kv
