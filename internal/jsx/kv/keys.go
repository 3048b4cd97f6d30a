package kv

// These keys of the bucket mesh-floors are used by more than one package.

// QueueKey returns the key under which a mesh.Queue is stored.
func QueueKey(name string) string { return "queue." + name }

// RetriesKey returns the key under which a running subscription stores its MaxRetries, so that operator tools apply the
// same limit.
func RetriesKey(subscription string) string { return "retries." + subscription }

// RecallKey returns the key under which a subscription's processes tell each other which messages they hold.
func RecallKey(subscription string) string { return "recall." + subscription }
