package action

import (
	"crypto/sha256"
	"encoding/hex"
	"hash/crc32"
	"strings"

	"github.com/google/uuid"

	"jetmesh/internal/tenant"
	"jetmesh/mesh"
)

// CodeClash is the error code of an event whose key another action has had. It is stored in rows and records.
const CodeClash = "key_clash"

// CommandsConsumer is the consumer of the events that carry commands.
const CommandsConsumer = "jetmesh-commands"

// RepeatNote and the earlier event's id are the message of an attempt whose event an inbox has dropped. It is stored.
const RepeatNote = "dropped as a repeat of "

// RepeatOf returns the earlier event's id from the message of a successful attempt, or "".
func RepeatOf(message string) string {
	if id, found := strings.CutPrefix(message, RepeatNote); found && uuid.Validate(id) == nil {
		return id
	}
	return ""
}

// ID returns an opaque name that an event keeps if its handler writes it again. It is "" for an event without a key or a
// cause. Partners store it, so it must not change.
func ID(e *mesh.Event) string {
	if e.IdempotencyKey == "" || e.Cause == "" {
		return ""
	}
	return nameOf(e.IdempotencyKey, tenant.Of(e.Headers), e.Cause)
}

// WebhookKey is [ID], but also names an event that has a key and no cause. A client that repeats its request sends the same
// payload. Handlers go by ID, because the names of their events depend on it.
func WebhookKey(e *mesh.Event) string {
	if e.IdempotencyKey == "" || e.Cause != "" {
		return ID(e)
	}
	return nameOf(e.IdempotencyKey, tenant.Of(e.Headers), e.Type, e.AggregateType, e.AggregateID, string(e.Payload))
}

func nameOf(parts ...string) string {
	hash := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return hex.EncodeToString(hash[:16])
}

// A Digest holds the checksums of an event's outbox, cause and payload. Inbox notes store it, and the trigger
// second_note reads its cause.
type Digest int64

const (
	sumBits = 26
	sumMask = 1<<sumBits - 1
)

func sum(data []byte) Digest { return Digest(crc32.ChecksumIEEE(data) & sumMask) }

// DigestOf returns the digest of a delivered event.
func DigestOf(e *mesh.Event) Digest {
	return outboxPart(e.Source) | sum([]byte(e.Cause))<<sumBits | sum(e.Payload)
}

func outboxPart(source string) Digest { return sum([]byte(source)) << (2 * sumBits) }

func (d Digest) cause() Digest   { return d >> sumBits & sumMask } // 0 without a cause
func (d Digest) payload() Digest { return d & sumMask }

// IsFrom reports whether the event has this source id.
func (d Digest) IsFrom(source string) bool { return d>>(2*sumBits)<<(2*sumBits) == outboxPart(source) }

// Differs reports whether two events differ in both payload and cause.
func (d Digest) Differs(other Digest) bool {
	sameCause := d.cause() != 0 && d.cause() == other.cause()
	return d.payload() != other.payload() && !sameCause
}
