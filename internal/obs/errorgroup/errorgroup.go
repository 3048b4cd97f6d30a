package errorgroup

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"strings"
)

// maxPatternLength is how many leading characters of an error message Pattern uses.
const maxPatternLength = 500

var (
	quoted          = compileLongest("\"[^\"]*\"|`[^`]*`")
	singleQuoted    = compileLongest(`(^|[^A-Za-z0-9])'[^']*'`)
	mailAddresses   = compileLongest(`[^ \t\n\r<>(),;:]+@[^ \t\n\r<>(),;:]+`)
	wordsWithDigits = compileLongest(`[A-Za-z0-9_-]*[0-9][A-Za-z0-9_-]*`)
	repeatedMasks   = compileLongest(`[*]([.:,+/]?[*])+`)
)

// compileLongest compiles a regular expression that prefers the longest match, as Postgres does.
func compileLongest(pattern string) *regexp.Regexp {
	re := regexp.MustCompile(pattern)
	re.Longest()
	return re
}

// Pattern masks the parts of an error message that differ from event to event: quoted values, mail addresses, and words
// that contain a digit, such as numbers and ids.
func Pattern(message string) string {
	n := 0
	for i := range message {
		if n == maxPatternLength {
			message = message[:i]
			break
		}
		n++
	}
	message = quoted.ReplaceAllLiteralString(message, "*")
	message = singleQuoted.ReplaceAllString(message, "${1}*")
	message = mailAddresses.ReplaceAllLiteralString(message, "*")
	message = wordsWithDigits.ReplaceAllLiteralString(message, "*")
	return repeatedMasks.ReplaceAllLiteralString(message, "*")
}

// Fingerprint returns the id of a failure group. pattern is the [Pattern] of the error message.
func Fingerprint(consumer, eventType, aggregateType, code, pattern string) string {
	sum := sha256.Sum256([]byte(strings.Join([]string{consumer, eventType, aggregateType, code, pattern}, "\n")))
	return hex.EncodeToString(sum[:8])
}
