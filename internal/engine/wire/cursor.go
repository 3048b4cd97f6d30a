package wire

import (
	"encoding/base64"
	"fmt"
	"hash/fnv"

	"jetmesh/internal/engine/check"
)

// CursorOf encodes a page cursor: a format version, a hash of the filter, and the sequence below which the next page
// begins.
func CursorOf(version string, filter any, below uint64) string {
	return base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, "%s.%016x.%d", version, filterHash(filter), below))
}

// ParseCursor reads a cursor that [CursorOf] made for the same version and filter.
func ParseCursor(version string, filter any, cursor string) (below uint64, err error) {
	data, decodeErr := base64.RawURLEncoding.DecodeString(cursor)
	var hash uint64
	_, scanErr := fmt.Sscanf(string(data), version+".%16x.%d", &hash, &below)
	switch {
	case decodeErr != nil || scanErr != nil || below == 0:
		return 0, check.Errorf("cursor", "is not a cursor that a list returned")
	case CursorOf(version, filter, below) != cursor:
		return 0, check.Errorf("cursor", "belongs to a list with another filter")
	}
	return below, nil
}

func filterHash(filter any) uint64 {
	h := fnv.New64a()
	fmt.Fprintf(h, "%+v", filter)
	return h.Sum64()
}
