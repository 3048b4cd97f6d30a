// Package bucket gives access to mesh-admin, the KV bucket that holds tokens, jobs, stored responses and rates.
//
// The admin servers of all databases share the bucket. A document that belongs to one outbox carries one of the ids
// of its [OutboxID].
package bucket
