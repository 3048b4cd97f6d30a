package mesh

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
	"unicode/utf8"
)

const (
	maxKeyLen = 128

	// Characters allowed besides ASCII letters and digits. Kebab converts kebabSeparators to '-'.
	businessIDSymbols = "._@/-"
	keySymbols        = businessIDSymbols + ":"
	kebabSeparators   = " _-./\t"
)

var scopedKeyParts = [4]struct{ name, symbols string }{
	{"consumer", kebabSeparators}, {"resource", kebabSeparators}, {"action", kebabSeparators},
	{"businessId", businessIDSymbols},
}

// KeyError explains why a string is not a valid idempotency key.
type KeyError struct {
	Key    string // the rejected key, of untrusted length and content
	Part   string // "key" (the whole), "consumer", "resource", "action" or "businessId"
	Reason string // continues a sentence that begins with the part: "is empty"
}

// Error returns one printable line, whatever the key contains. It truncates a long key.
func (e *KeyError) Error() string {
	part := ": part " + e.Part
	if e.Part == "key" {
		part = ""
	}
	return fmt.Sprintf("mesh: idempotency key %s%s %s", quoteKey(e.Key), part, e.Reason)
}

// ValidateKey returns a *[KeyError] unless key is 1 to 128 ASCII letters, digits or any of ". _ @ : / -". Keys are
// case-sensitive.
func ValidateKey(key string) error {
	reason := badKeyChar(key, keySymbols)
	switch {
	case key == "":
		reason = "is empty"
	case reason == "" && len(key) > maxKeyLen:
		reason = fmt.Sprintf("is %d characters long, allowed are %d", len(key), maxKeyLen)
	}
	if reason != "" {
		return &KeyError{Key: key, Part: "key", Reason: reason}
	}
	return nil
}

// NormalizeKey trims Unicode white space from s and checks the result with [ValidateKey].
func NormalizeKey(s string) (string, error) {
	key := strings.TrimSpace(s)
	if err := ValidateKey(key); err != nil {
		return "", err
	}
	return key, nil
}

// ScopedKey is the idempotency key consumer:resource:action:businessId. [NewScopedKey]
// and [ParseScopedKey] return only canonical ones; a literal is not checked.
type ScopedKey struct {
	Consumer, Resource, Action string // each in kebab-case
	BusinessID                 string // keeps its case; must not contain ':'
}

// NewScopedKey builds the key of a business action: the first three parts go through
// [Kebab], businessID stays as it is. A part that is empty, or holds a character that
// Kebab would have to drop, is a *[KeyError] naming the part; a key of more than 128
// characters is one naming "key".
func NewScopedKey(consumer, resource, action, businessID string) (ScopedKey, error) {
	return scopedKey([]string{consumer, resource, action, businessID}, false)
}

// ParseScopedKey is the inverse of [ScopedKey.String], and returns the same errors as [NewScopedKey]. It accepts only
// the canonical form: converting would make two different stored keys look equal.
func ParseScopedKey(s string) (ScopedKey, error) {
	if n := strings.Count(s, ":") + 1; n != 4 {
		return ScopedKey{}, &KeyError{s, "key", fmt.Sprintf(
			"has %d part(s), but needs 4: consumer:resource:action:businessId", n)}
	}
	return scopedKey(strings.Split(s, ":"), true)
}

// String returns the key as it is stored and sent.
func (k ScopedKey) String() string {
	return k.Consumer + ":" + k.Resource + ":" + k.Action + ":" + k.BusinessID
}

func scopedKey(parts []string, canonical bool) (ScopedKey, error) {
	given := strings.Join(parts, ":")
	for i, part := range parts {
		kebab, reason := part, badKeyChar(part, scopedKeyParts[i].symbols)
		if i < 3 { // the businessId "-" is legal
			kebab = Kebab(part)
		}
		switch {
		case part == "":
			reason = "is empty"
		case reason == "" && kebab == "":
			reason = "has no letter or digit"
		case reason == "" && canonical && part != kebab:
			reason = "is not in kebab-case, that is " + quoteKey(kebab)
		}
		if reason != "" {
			return ScopedKey{}, &KeyError{given, scopedKeyParts[i].name, reason}
		}
		parts[i] = kebab
	}
	k := ScopedKey{parts[0], parts[1], parts[2], parts[3]}
	if err := ValidateKey(k.String()); err != nil {
		return ScopedKey{}, err
	}
	return k, nil
}

// Keyf builds a plain idempotency key from the facts that make up a business action, with a format as for
// [fmt.Sprintf]:
//
//	mesh.Keyf("order:status:%s:%s:%s:v%d", o.ID, before, o.Status, o.Version)
//
// The result is always valid, see [ValidateKey]. If free text or a long id would make the key invalid, Keyf returns its
// first valid characters and a hash of the whole, so different actions keep different keys. Stored keys contain that
// hash, so changing the algorithm would break deduplication.
func Keyf(format string, args ...any) string {
	key := fmt.Sprintf(format, args...)
	if ValidateKey(key) == nil {
		return key
	}
	hash := fmt.Sprintf(":%.16x", sha256.Sum256([]byte(key)))
	end := strings.IndexFunc(key, func(r rune) bool { return badKeyChar(string(r), keySymbols) != "" })
	if end < 0 {
		end = len(key)
	}
	return key[:min(end, maxKeyLen-len(hash))] + hash
}

// Kebab returns s in kebab-case: words in lower case, joined by single '-'.
// Words end at space, tab and _ - . / (repeats count once; leading and trailing ones are dropped), before an upper-case
// letter that follows a lower-case one or a digit, and before the last upper-case letter of a run that a lower-case one
// follows. A digit belongs to the word before it: HTTPServer is http-server, order2Pay is order2-pay, 2FA is 2-fa.
//
// Only ASCII is converted. Every other byte is kept, so that no two names collide; [NewScopedKey] refuses such names.
// Kebab is idempotent.
func Kebab(s string) string {
	in := func(c, lo, hi byte) bool { return lo <= c && c <= hi }
	var b strings.Builder
	boundary := false
	for i, c := range []byte(s) {
		prev := s[max(i-1, 0)] // at i == 0 this is the byte itself, which is harmless
		if strings.IndexByte(kebabSeparators, c) >= 0 {
			boundary = true
			continue
		}
		if in(c, 'A', 'Z') {
			boundary = boundary || in(prev, 'a', 'z') || in(prev, '0', '9') ||
				in(prev, 'A', 'Z') && i+1 < len(s) && in(s[i+1], 'a', 'z')
			c += 'a' - 'A'
		}
		if boundary && b.Len() > 0 {
			b.WriteByte('-')
		}
		boundary = false
		b.WriteByte(c)
	}
	return b.String()
}

// KeyToken encodes any string as one token of 1 to 171 characters A-Z a-z 0-9 _ -, for use as a KV key or a subject
// token. Different strings have different tokens (above 128 bytes as surely as SHA-256 has no collisions); two may
// differ by case alone.
//
//	1 to 128 bytes   unpadded base64url, whose length is never 1 modulo 4
//	longer           "h" and the SHA-256 in hex: length 65, which is 1 modulo 4
//	empty            "_": length 1
//
// Tokens are stored in buckets and subjects: another encoding orphans the stored data.
func KeyToken(key string) string {
	switch {
	case key == "":
		return "_"
	case len(key) > 128: // not maxKeyLen: stored tokens must stay the same if that limit changes
		return fmt.Sprintf("h%x", sha256.Sum256([]byte(key)))
	}
	return base64.RawURLEncoding.EncodeToString([]byte(key))
}

// badKeyChar describes the first character of s that is not an ASCII letter, a digit or in symbols, or returns "". It
// includes the code point, because a Cyrillic letter can look like a Latin one.
func badKeyChar(s, symbols string) string {
	for i, r := range s {
		if 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' ||
			r < utf8.RuneSelf && strings.IndexByte(symbols, byte(r)) >= 0 {
			continue
		}
		what := fmt.Sprintf("%#U", r)
		if _, size := utf8.DecodeRuneInString(s[i:]); r == utf8.RuneError && size == 1 {
			what = fmt.Sprintf("byte 0x%02x, which is not UTF-8", s[i])
		}
		return fmt.Sprintf("holds %s; allowed are ASCII letters, digits and any of %q", what, symbols)
	}
	return ""
}

func quoteKey(s string) string {
	if utf8.RuneCountInString(s) > maxKeyLen {
		return fmt.Sprintf("%.*q…", maxKeyLen, s)
	}
	return fmt.Sprintf("%q", s)
}
