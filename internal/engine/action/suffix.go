package action

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strings"

	"jetmesh/mesh"
)

// Header holds the [Suffix] in the context of a replayed clash, and in everything that follows from its run. It is stored.
const Header = "jetmesh-clash"

// SetSuffix is the statement that gives the [Suffix] $1 to the SQL functions, until the transaction ends.
const SetSuffix = `select set_config('jetmesh.clash', $1, true)`

// A Suffix sets the keys that follow from a replayed clash apart from those of the earlier event. It is 12 digits, or ""
// outside such a run. Digits fit into a UUID, and sort before letters in every collation.
type Suffix string

const (
	suffixLen  = 12
	suffixMark = ":clash-"
	maxStem    = 128 - len(suffixMark) - suffixLen
)

// SuffixOf returns the suffix of a clash. id is the one that all copies of a published event share, so that their handlers
// still drop each other's repeats. An event that a handler writes again after a restore keeps its suffix.
func SuffixOf(e *mesh.Event, id string) Suffix {
	name := []byte(e.Cause)
	if e.Cause == "" {
		name = append([]byte(id), e.Payload...) // a command's id comes from its key
	}
	hash := sha256.Sum256(name)
	return Suffix(fmt.Sprintf("%0*d", suffixLen, binary.BigEndian.Uint64(hash[:])%1e12))
}

// ParseSuffix returns "" for any other value than a suffix.
func ParseSuffix(value string) Suffix {
	if len(value) != suffixLen || strings.Trim(value, "0123456789") != "" {
		return ""
	}
	return Suffix(value)
}

// Append returns a name of any length with the suffix. An empty name stays empty.
func (s Suffix) Append(name string) string {
	if s == "" || name == "" {
		return name
	}
	return name + suffixMark + string(s)
}

// Key returns an idempotency key with the suffix. It leaves a key alone that has it already, or is invalid.
func (s Suffix) Key(key string) string {
	if s == "" || mesh.ValidateKey(key) != nil || strings.Contains(key, suffixMark+string(s)) {
		return key
	}
	return Stem(key) + string(s)
}

// Stem returns what precedes the digits of any suffix of a key. The SQL functions write and publish compute the same.
func Stem(key string) string {
	if len(key) > maxStem {
		hash := fmt.Sprintf(":%.16x", sha256.Sum256([]byte(key)))
		key = key[:maxStem-len(hash)] + hash
	}
	return key + suffixMark
}

// ID puts the suffix into an id that its writer has made from a name: a UUID of version 3 or 5. Other ids stay.
func (s Suffix) ID(id string) string {
	const size, version = 36, 14
	if s == "" || len(id) != size || id[version] != '3' && id[version] != '5' {
		return id
	}
	return id[:size-suffixLen] + string(s)
}
