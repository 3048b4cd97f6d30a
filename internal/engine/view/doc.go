// Package view keeps the failure records of a mesh in memory, with an index of its dead letters. A [View] follows the
// bucket, and answers the lists, summaries and failure groups of the admin API without a request to NATS.
package view
