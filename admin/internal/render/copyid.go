package render

import (
	"crypto/sha256"
	"slices"

	"github.com/google/uuid"
)

// FirstCopyID is the SQL function topic_copy_id for a subscriber that was never rebuilt. It needs no row, which may be
// purged or in another outbox.
func FirstCopyID(published uuid.UUID, consumer string) string {
	sum := sha256.Sum256(slices.Concat(published[:], []byte{0, 0, 0, 0}, []byte(consumer)))
	copy(published[9:], sum[:])
	return published.String()
}
