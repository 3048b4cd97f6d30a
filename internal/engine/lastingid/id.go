package lastingid

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/google/uuid"
)

// derivationPeriod is how long after its cause an id can be derived. A flow or saga with the default Retention
// outlasts it. One that is purged earlier leaves a note.
const derivationPeriod = 7 * 24 * time.Hour

// derivationMargin covers the clock of the cause's writer, and a Start that runs during the purge.
const derivationMargin = time.Hour

// derivedMark is the version 7 and the 12 bits after it. In other ids these bits are a fraction of a millisecond, which
// hardly ever reaches this value. Mistaking such an id costs only a note.
const derivedMark = 0x7fff

// CanDerive reports whether a flow or saga that starts now may derive its id from a cause that happened at a time.
func CanDerive(at, now time.Time) bool {
	age := now.Sub(at)
	return age > -derivationMargin && age < derivationPeriod-derivationMargin
}

// Derive returns the id for work whose cause happened at a time. The id begins with that time, because lists and purges go
// by ids. These ids are stored: do not change the hash.
func Derive(kind, name, cause string, at time.Time) string {
	var derived uuid.UUID
	binary.BigEndian.PutUint64(derived[:], uint64(at.UnixMilli())<<16|derivedMark)
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", kind, name, cause))
	copy(derived[8:], sum[:])
	derived[8] = derived[8]&0x3f | 0x80 // the variant
	return derived.String()
}

// DerivableUntil returns the time after which nobody derives an id any more. It is zero if the id was not derived.
func DerivableUntil(id string) time.Time {
	if parsed, err := uuid.Parse(id); err != nil || binary.BigEndian.Uint16(parsed[6:]) != derivedMark {
		return time.Time{}
	}
	return TimeOf(id).Add(derivationPeriod)
}

// DerivableSQL is the SQL condition that [DerivableUntil] of the column id lies in the future.
const DerivableSQL = `(substr(id::text, 15, 4) = '7fff'
	and id >= (lpad(to_hex((extract(epoch from now() - interval '168 hours') * 1000)::bigint), 12, '0') || repeat('0', 20))::uuid)`

// TimeOf returns the time in a UUID of version 7. For any other text it returns the zero time.
func TimeOf(id string) time.Time {
	parsed, err := uuid.Parse(id)
	if err != nil || parsed.Version() != 7 {
		return time.Time{}
	}
	return time.UnixMilli(int64(binary.BigEndian.Uint64(parsed[:]) >> 16)).UTC()
}
