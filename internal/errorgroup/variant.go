package errorgroup

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// NoCode is the variant of an error without a status code.
const NoCode = "none"

const (
	// MaxVariants is how many of a group's variants are listed.
	MaxVariants = 10
	// SampleLength bounds the error that is listed with a variant, in characters.
	SampleLength = 500

	maxMatches = 3 // bounds a key's length
)

// statusCodes finds status codes in a lower-case error. A number counts only where its context marks it as a code:
// "order 404 is unknown" has none. The SQL function error_variant has the same expression.
var statusCodes = longest(`(?:` +
	// HTTP and SMTP, with SMTP's enhanced code
	`(?:(?:status|code|http(?:/[0-9.]+)?|smtp|answered)[^a-z0-9/]{1,5}([1-5][0-9][0-9])` +
	`|(?:^|: |(?:error|got|returned|response|responded|replied|with) )([45][0-9][0-9]))` +
	`(?:[ -]"?([45][.][0-9]{1,3}[.][0-9]{1,3}))?` +
	`|sqlstate[^a-z0-9]{1,4}([a-z0-9]{5})` +
	// gRPC
	`|code = ([a-z0-9]{1,20}) desc|grpc[ _-]?(?:status|code|status code|error)[^a-z0-9]{1,4}([0-9]{1,2})` +
	`)(?:$|[][:space:],;:()"'}<-]|[.](?:$|[^0-9]))`)

// Variant tells apart the errors of one group by the codes that [Pattern] masks: "503", "23505", "UNAVAILABLE", "451/4.7.1".
func Variant(message string) string {
	var codes []string
	for _, match := range statusCodes.FindAllStringSubmatch(Searchable(message), maxMatches) {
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

var variantKey = regexp.MustCompile(`^(none|[0-9A-Z./]{1,100})$`)

// CheckVariant refuses a key that no variant can have.
func CheckVariant(key string) error {
	if !variantKey.MatchString(key) {
		return fmt.Errorf("must be the key of a failure group's variant, such as 503 or none, not %.40q", key)
	}
	return nil
}

// Searchable is the text of an error that a search reads: in lower case, and without the stack of a panic.
func Searchable(message string) string {
	if strings.HasPrefix(message, "panic: ") {
		message, _, _ = strings.Cut(message, "\ngoroutine ")
	}
	return strings.ToLower(message)
}
