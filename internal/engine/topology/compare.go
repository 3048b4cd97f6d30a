package topology

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"jetmesh/internal/engine/meshtype"
	"jetmesh/internal/webhooks/hookstream"
)

// compareOwnStream is like compareStream, but tolerates the known differences of some streams.
func (m *Manager) compareOwnStream(want, got jetstream.StreamConfig) error {
	switch want.Name {
	case m.bus.Names.AuditStream():
		want.MaxAge = cmp.Or(want.MaxAge, got.MaxAge) // compare MaxAge only if the wanted configuration sets it
	case "KV_" + m.bus.Names.FloorsBucket():
		want.MaxBytes = 0 // an existing bucket may have no size limit
	case hookstream.Of(m.bus.Names).Queues():
		want.MaxMsgsPerSubject = cmp.Or(want.MaxMsgsPerSubject, got.MaxMsgsPerSubject)
		want.Duplicates = 0 // it keeps the window of its creation
	}
	if want.Name != m.bus.Names.EventsStream() {
		want.Duplicates = min(want.Duplicates, got.Duplicates) // the server may allow only a shorter dedupe window
	}
	return compareStream(want, got)
}

// compareStream reports how got differs from want. It ignores sizes that want leaves unset, so a process without size
// settings accepts whatever an operator chose.
func compareStream(want, got jetstream.StreamConfig) error {
	var diff Differences
	const noLimit = -1 // the server stores "unlimited" as -1
	want.Duplicates = cmp.Or(want.Duplicates, got.Duplicates)
	want.Replicas = max(want.Replicas, got.Replicas) // setup may have added replicas to those that a program asks for
	want.MaxBytes = cmp.Or(want.MaxBytes, got.MaxBytes)
	slices.Sort(want.Subjects)
	slices.Sort(got.Subjects)
	diff.Check("subjects", got.Subjects, want.Subjects)
	diff.Check("retention", got.Retention, want.Retention)
	diff.Check("storage", got.Storage, want.Storage)
	diff.Check("discard", got.Discard, want.Discard)
	diff.Check("num_replicas", got.Replicas, want.Replicas)
	diff.Check("max_bytes", got.MaxBytes, cmp.Or(want.MaxBytes, noLimit))
	diff.Check("max_msgs", got.MaxMsgs, cmp.Or(want.MaxMsgs, noLimit))
	diff.Check("max_msg_size", got.MaxMsgSize, cmp.Or(int64(want.MaxMsgSize), noLimit))
	diff.Check("max_msgs_per_subject", got.MaxMsgsPerSubject, cmp.Or(want.MaxMsgsPerSubject, noLimit))
	diff.Check("max_age", got.MaxAge, want.MaxAge)
	diff.Check("duplicate_window", got.Duplicates, want.Duplicates)
	diff.Check("allow_atomic", got.AllowAtomicPublish, want.AllowAtomicPublish)
	diff.Check("allow_direct", got.AllowDirect, want.AllowDirect)
	diff.Check("allow_rollup_hdrs", got.AllowRollup, want.AllowRollup)
	diff.Check("allow_msg_schedules", got.AllowMsgSchedules, want.AllowMsgSchedules)
	diff.Check("allow_msg_ttl", got.AllowMsgTTL, want.AllowMsgTTL)
	diff.Check("deny_delete", got.DenyDelete, want.DenyDelete)
	diff.Check("deny_purge", got.DenyPurge, want.DenyPurge)
	diff.Check("no_ack", got.NoAck, want.NoAck)
	diff.Check("sealed", got.Sealed, want.Sealed)
	diff.Check("subject_transform", got.SubjectTransform != nil, want.SubjectTransform != nil)
	diff.Check("mirror", got.Mirror != nil, want.Mirror != nil)
	diff.Check("sources", len(got.Sources), len(want.Sources))
	if len(diff) > 0 {
		return &meshtype.TopologyError{Stream: want.Name, Fields: diff}
	}
	return nil
}

// Differences lists the fields in which an existing stream or durable differs from its wanted configuration.
type Differences []string

// Check adds the field if its two values print differently.
func (d *Differences) Check(field string, got, want any) {
	if g, w := fmt.Sprint(got), fmt.Sprint(want); g != w {
		*d = append(*d, fmt.Sprintf("%s is %s, want %s", field, g, w))
	}
}
