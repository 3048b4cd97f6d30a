// Package errorgroup groups failures by cause. The SQL functions error_pattern and error_fingerprint group the outbox's rows in the
// same way.
package errorgroup

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"strings"
)

// patternOf bounds the part of a message that counts, in characters.
const patternOf = 500

var (
	quoted     = longest("\"[^\"]*\"|`[^`]*`")
	singly     = longest(`(^|[^A-Za-z0-9])'[^']*'`)
	addresses  = longest(`[^ \t\n\r<>(),;:]+@[^ \t\n\r<>(),;:]+`)
	withDigits = longest(`[A-Za-z0-9_-]*[0-9][A-Za-z0-9_-]*`)
	repeated   = longest(`[*]([.:,+/]?[*])+`)
)

// longest matches as Postgres does.
func longest(pattern string) *regexp.Regexp {
	re := regexp.MustCompile(pattern)
	re.Longest()
	return re
}

// Pattern is an error's text without the parts that differ from event to event: quoted values, mail addresses, and words with a
// digit in them, which are numbers and ids.
func Pattern(message string) string {
	n := 0
	for i := range message {
		if n == patternOf {
			message = message[:i]
			break
		}
		n++
	}
	message = quoted.ReplaceAllLiteralString(message, "*")
	message = singly.ReplaceAllString(message, "${1}*")
	message = addresses.ReplaceAllLiteralString(message, "*")
	message = withDigits.ReplaceAllLiteralString(message, "*")
	return repeated.ReplaceAllLiteralString(message, "*")
}

// Fingerprint names a group. pattern is that of the error's message.
func Fingerprint(consumer, eventType, aggregateType, code, pattern string) string {
	sum := sha256.Sum256([]byte(strings.Join([]string{consumer, eventType, aggregateType, code, pattern}, "\n")))
	return hex.EncodeToString(sum[:8])
}
