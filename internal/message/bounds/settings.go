package bounds

import (
	"fmt"
	"strings"
	"time"
)

// Off is mesh.Off.
const Off time.Duration = -1

// BadWait says what is wrong with a wait that can be turned off, or returns "".
func BadWait(setting time.Duration) string {
	if setting != Off && (setting < 0 || setting > MaxWait) {
		return fmt.Sprintf("must be mesh.Off or positive, at most 1000h, not %s", setting)
	}
	return ""
}

// BadTenantHeader says what is wrong with the Tenant of a mesh.Defaults, or returns "".
func BadTenantHeader(header string) string {
	if header != "" && BadContextHeader(header) != "" {
		return fmt.Sprintf(`must name a header that WithContextHeaders accepts, such as "tenant", not %.80q`, header)
	}
	return ""
}

// BadDomain says what is wrong with the name of a JetStream domain, which becomes one token of a subject, or returns "".
func BadDomain(name string) string {
	if strings.ContainsAny(name, ".*> ") || HasControl(name) || len(name) > 255 {
		return fmt.Sprintf("must be one word without dots or wildcards, like `domain` in the hub's jetstream block, not %q", Clip(name, 40))
	}
	return ""
}
