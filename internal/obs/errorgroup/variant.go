package errorgroup

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// NoCode is the variant of an error without a status code.
const NoCode = "none"

const (
	// MaxVariants is the most variants that are listed for one group.
	MaxVariants = 10
	// SampleLength is the maximum length of a variant's sample error, in characters.
	SampleLength = 500

	maxMatches = 3 // status codes matched per error, which bounds the length of a variant's key
)

// statusCodes finds status codes in a lower-case error. A number counts only where its context marks it as a code:
// "order 404 is unknown" has none. The SQL function error_variant has the same expression.
var statusCodes = compileLongest(`(?:` +
	// HTTP and SMTP status codes, with SMTP's enhanced code
	`(?:(?:status|code|http(?:/[0-9.]+)?|smtp|answered)[^a-z0-9/]{1,5}([1-5][0-9][0-9])` +
	`|(?:^|: |(?:error|got|returned|response|responded|replied|with) )([45][0-9][0-9]))` +
	`(?:[ -]"?([45][.][0-9]{1,3}[.][0-9]{1,3}))?` +
	`|sqlstate[^a-z0-9]{1,4}([a-z0-9]{5})` +
	// gRPC status codes
	`|code = ([a-z0-9]{1,20}) desc|grpc[ _-]?(?:status|code|status code|error)[^a-z0-9]{1,4}([0-9]{1,2})` +
	`)(?:$|[][:space:],;:()"'}<-]|[.](?:$|[^0-9]))`)

// Variant returns a key that distinguishes the errors of one group by the status codes that [Pattern] masks: "503",
// "23505", "UNAVAILABLE", "451/4.7.1".
func Variant(message string) string {
	var codes []string
	for _, match := range statusCodes.FindAllStringSubmatch(trimToCodes(searchableText(message)), maxMatches) {
		for _, code := range match[1:] {
			if code != "" && !slices.Contains(codes, code) {
				codes = append(codes, code)
			}
		}
	}
	if len(codes) == 0 {
		return NoCode
	}
	return strings.ToUpper(strings.Join(codes, "/"))
}

// trimToCodes returns the part of text in which statusCodes can match, because that expression is slow.
func trimToCodes(text string) string {
	if strings.Contains(text, "sqlstate") || strings.Contains(text, "grpc") || strings.Contains(text, "code = ") {
		return text
	}
	const context = 20 // bytes: more than a keyword before a code, or an enhanced code after it
	from, to, digits := len(text), 0, 0
	for i := range len(text) + 1 {
		if i < len(text) && '0' <= text[i] && text[i] <= '9' {
			digits++
			continue
		}
		if digits == 3 {
			from = min(from, max(i-digits-context, 0))
			to = min(i+context, len(text))
		}
		digits = 0
	}
	return text[min(from, to):to]
}

var variantKey = regexp.MustCompile(`^(none|[0-9A-Z./]{1,100})$`)

// CheckVariant returns an error if key is not a well-formed variant key.
func CheckVariant(key string) error {
	if !variantKey.MatchString(key) {
		return fmt.Errorf("must be the key of a failure group's variant, such as 503 or none, not %.40q", key)
	}
	return nil
}

// searchableText returns an error message in lower case and without a panic's stack trace.
func searchableText(message string) string { return strings.ToLower(withoutStack(message)) }

func withoutStack(message string) string {
	if strings.HasPrefix(message, "panic: ") {
		message, _, _ = strings.Cut(message, "\ngoroutine ")
	}
	return message
}

// Search returns a function that reports whether an error message contains text, ignoring case. The function reuses a
// buffer, so it is not safe for concurrent use.
func Search(text string) func(message string) bool {
	wanted, lower := []byte(strings.ToLower(text)), []byte(nil)
	return func(message string) bool {
		lower = append(lower[:0], withoutStack(message)...)
		for i, c := range lower {
			if c >= utf8.RuneSelf {
				return bytes.Contains(bytes.ToLower(lower), wanted)
			} else if 'A' <= c && c <= 'Z' {
				lower[i] += 'a' - 'A'
			}
		}
		return bytes.Contains(lower, wanted)
	}
}
