package errortext

import (
	"net/url"
	"regexp"
	"strings"
)

// urls matches a URL. One in quotes, as net/http writes it, may hold spaces.
var urls = regexp.MustCompile(`"[A-Za-z][A-Za-z0-9+.-]*://(?:[^"\\\n]|\\.)*"|[A-Za-z][A-Za-z0-9+.-]*://[^\s"<>]*[^\s"<>.,:;)'\x60]`)

// Clean cuts each URL to its scheme and host, because its user, path and query may hold keys. The result is [Storable].
func Clean(text string) string {
	text = Storable(text)
	if !strings.Contains(text, "://") {
		return text
	}
	return urls.ReplaceAllStringFunc(text, func(match string) string {
		if match[0] == '"' {
			return `"` + cut(match[1:len(match)-1]) + `"`
		}
		return cut(match)
	})
}

// Storable replaces NUL and invalid UTF-8, which Postgres refuses in any text.
func Storable(text string) string {
	return strings.ToValidUTF8(strings.ReplaceAll(text, "\x00", "\ufffd"), "\ufffd")
}

// Of returns the clean text of an error.
func Of(err error) string { return Clean(err.Error()) }

func cut(address string) string {
	scheme, rest, _ := strings.Cut(address, "://")
	authority, tail := rest, ""
	if i := strings.IndexAny(rest, "/?#"); i >= 0 {
		authority, tail = rest[:i], rest[i:]
	}
	u, err := url.Parse("//" + authority)
	switch {
	case err != nil: // as for a password with a slash, where no host can be told from the rest
		return scheme + "://…"
	case tail == "" || tail == "/":
		return scheme + "://" + u.Host + tail
	}
	return scheme + "://" + u.Host + "/…"
}
