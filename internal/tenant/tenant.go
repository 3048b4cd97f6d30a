package tenant

import (
	"crypto/sha256"
	"fmt"
	"strings"
)

// Header is the header that names an event's customer. Stored events and SQL functions have this name.
const Header = "tenant"

// Of returns the tenant that headers name, or "".
func Of(headers map[string]string) string { return headers[Header] }

// OfSQL is [Of] for a jsonb column. It is null or empty without a tenant.
func OfSQL(headers string) string { return headers + ` ->> '` + Header + `'` }

// Differ reports whether both sides name a tenant, and not the same one.
func Differ(a, b string) bool { return a != "" && b != "" && a != b }

// DifferSQL is [Differ] for two SQL expressions. It is never null.
func DifferSQL(a, b string) string {
	return `coalesce(nullif(` + a + `, '') <> nullif(` + b + `, ''), false)`
}

// Admits reports whether the stored side has no tenant, or the given one.
func Admits(stored, given string) bool { return stored == "" || stored == given }

// AdmitsSQL is [Admits] for two SQL expressions. It is never null.
func AdmitsSQL(stored, given string) string {
	return `(coalesce(` + stored + `, '') in ('', coalesce(` + given + `, '')))`
}

// Only returns headers without all but the tenant. What is erased or trimmed keeps it, so that its key cannot swallow
// another tenant's action.
func Only(headers map[string]string) map[string]string {
	if Of(headers) == "" {
		return nil
	}
	return map[string]string{Header: Of(headers)}
}

// Digest stands for a tenant in stored keys, so it must not change. The SQL function debounce computes the same.
func Digest(name string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(name))) }

// Misspelt returns the name of a header that would give a tenant if it were in lower case, or "".
func Misspelt(headers map[string]string) string {
	for name := range headers {
		if strings.EqualFold(name, Header) && name != Header && Of(headers) == "" {
			return name
		}
	}
	return ""
}
