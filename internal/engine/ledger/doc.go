// Package ledger stores failure records and operators' decisions, in the bucket mesh-failures. The leases of ordered
// subscriptions lie in the same bucket.
//
// An event that failed has a record: how often, why, and when it is tried again. The record decides, and the outbox row
// follows it. An operator's [Decision] raises the record's generation by compare-and-set, and a message of a lower
// generation is acked and not handled.
package ledger
