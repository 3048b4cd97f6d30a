package kv

// These keys of the bucket mesh-floors are used by more than one package.

// QueueKey holds a mesh.Queue.
func QueueKey(name string) string { return "queue." + name }

// RetriesKey holds a running subscription's MaxRetries, so that operators count by the same number.
func RetriesKey(subscription string) string { return "retries." + subscription }
