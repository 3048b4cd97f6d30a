package settings

import (
	"regexp"
	"strings"

	"jetmesh/webhook"
)

// Masked replaces a secret in output, as in url.URL.Redacted.
const Masked = "xxxxx"

var (
	// SecretNames matches the names of settings and URL parameters whose values must be masked.
	SecretNames = regexp.MustCompile(`(?i)password|passwd|passphrase|secret|token|credential|^pass$|^jwt$|^(key|sig|signature|auth)$|api[-_]?key|backup-key`)
	// dsnPair matches one parameter in a connection string such as "host=… password=…".
	dsnPair = regexp.MustCompile(`(\w+)(\s*=\s*)('(?:[^'\\]|\\.)*'|[^\s']+)`)
	// nkeySeed matches a seed that was given in place of its file's name.
	nkeySeed = regexp.MustCompile(`^S[A-Z2-7]{57}$`)
	// nextURL matches the start of the next URL in a comma-separated list of NATS servers.
	nextURL = regexp.MustCompile(`,\s*[a-z]+://`)
)

// Mask hides passwords, tokens and seeds in a setting's value. File names stay visible. A value that cannot be parsed
// is hidden completely.
func Mask(name, value string) string {
	switch {
	case value == "":
		return ""
	case SecretNames.MatchString(name) && !strings.HasSuffix(name, "-file"), nkeySeed.MatchString(value):
		return Masked
	case name == "webhook-endpoint": // many services put a secret into the path
		return webhook.Endpoint{URL: value}.String()
	case strings.Contains(value, "://"):
		return MaskURLs(value)
	case strings.HasSuffix(name, "-url") && strings.Contains(value, "@") && !strings.Contains(value, "="):
		return maskURL("", value)
	case strings.HasSuffix(name, "-url"):
		return dsnPair.ReplaceAllStringFunc(value, func(pair string) string {
			p := dsnPair.FindStringSubmatch(pair)
			if SecretNames.MatchString(p[1]) {
				return p[1] + p[2] + Masked
			}
			return pair
		})
	}
	return value
}

// MaskURLs masks the secrets in a URL, or in a comma-separated list of URLs.
func MaskURLs(list string) string {
	var b strings.Builder
	for {
		end := len(list)
		if next := nextURL.FindStringIndex(list); next != nil {
			end = next[0]
		}
		scheme, rest, _ := strings.Cut(list[:end], "://")
		b.WriteString(maskURL(scheme+"://", rest))
		if end == len(list) {
			return b.String()
		}
		b.WriteByte(',')
		list = strings.TrimLeft(list[end:], ", \t")
	}
}

// maskURL masks the secrets in one URL. It avoids url.Parse, because an unescaped password makes the URL invalid and
// must still be hidden.
func maskURL(scheme, rest string) string {
	authority, path := rest, ""
	if i := strings.IndexAny(rest, "/?#"); i >= 0 {
		authority = rest[:i]
		path = rest[i:]
	}
	if strings.Contains(path, "@") {
		return scheme + Masked
	}
	if i := strings.LastIndex(authority, "@"); i >= 0 {
		user, _, hasPassword := strings.Cut(authority[:i], ":")
		switch {
		case hasPassword:
			user += ":" + Masked
		case !strings.HasPrefix(scheme, "postgres"):
			user = Masked // a user name without a password is a NATS token
		}
		authority = user + authority[i:]
	}
	before, query, hasQuery := strings.Cut(path, "?")
	if hasQuery {
		pairs := strings.Split(query, "&")
		for i, pair := range pairs {
			if key, _, _ := strings.Cut(pair, "="); SecretNames.MatchString(key) || strings.Contains(key, "%") {
				pairs[i] = key + "=" + Masked
			}
		}
		before += "?" + strings.Join(pairs, "&")
	}
	return scheme + authority + before
}
