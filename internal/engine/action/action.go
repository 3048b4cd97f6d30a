package action

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"hash/crc32"
	"strings"

	"jetmesh/internal/engine/lineage"
	"jetmesh/internal/tenant"
	"jetmesh/mesh/event"
)

// CodeClash is the error code of an event whose key a lost event has had. It is stored in rows and records.
const CodeClash = "key_clash"

// ID returns an opaque name that an event keeps if its handler writes it again. It is "" for an event without a key or a
// cause. Partners store it, so it must not change.
func ID(e *event.Event) string {
	if e.IdempotencyKey == "" || e.Cause == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(strings.Join([]string{e.IdempotencyKey, tenant.Of(e.Headers), e.Cause}, "\x00")))
	return hex.EncodeToString(sum[:16])
}

// CauseOf returns the cause of an event that comes from a message or from a row.
func CauseOf(e *event.Event) string {
	stored, _ := lineage.Split(e.TraceState)
	return cmp.Or(stored.Lasting(), e.Cause)
}

// A Digest holds the checksums of an event's outbox, cause and payload. Inbox notes store it.
type Digest int64

const (
	sumBits = 26
	sumMask = 1<<sumBits - 1
)

// DigestOf returns the digest of a delivered event.
func DigestOf(e *event.Event) Digest {
	sum := func(data []byte) Digest { return Digest(crc32.ChecksumIEEE(data) & sumMask) }
	return sum([]byte(e.Source))<<(2*sumBits) | sum([]byte(e.Cause))<<sumBits | sum(e.Payload)
}

func (d Digest) outbox() Digest  { return d >> (2 * sumBits) }
func (d Digest) cause() Digest   { return d >> sumBits & sumMask } // 0 without a cause
func (d Digest) payload() Digest { return d & sumMask }

// Clashes reports whether two events come from one outbox, and differ in both payload and cause.
func (d Digest) Clashes(other Digest) bool {
	sameCause := d.cause() != 0 && d.cause() == other.cause()
	return d.outbox() == other.outbox() && d.payload() != other.payload() && !sameCause
}
