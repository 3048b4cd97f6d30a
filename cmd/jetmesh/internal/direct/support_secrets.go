package direct

import (
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/settings"
	"jetmesh/internal/input"
)

// secrets are the passwords, tokens and keys of the settings, the longest first.
type secrets []string

// secretName opens the first group of a pattern.
const secretName = `(?i)((?:password|passwd|passphrase|secret|token|(?:api|access|secret|private|routing)[-_]?key)`

// urlPath matches what follows the host. Go's HTTP errors quote the URL, and a chat service's webhook has its secret in the path.
var urlPath = regexp.MustCompile(`(https?://[^\s/?"\\]+[/?])(?:[^\s"\\]|\\u0026)+`)

// secretInText matches the usual places of a secret in free text: the first group stays, the second is the secret.
var secretInText = []*regexp.Regexp{
	regexp.MustCompile(`(://[^\s:/@]*:)((?:[^\s,"]|,[^\s,"@/]*)+?)(@[^\s,"@]*(?:[\s,"]|$))`),
	regexp.MustCompile(`((?:nats|tls|wss?|https?)://)([^\s:/@]+)(@)`),
	regexp.MustCompile(secretName + `(?:": ?|\s*=\s*|: )")((?:[^"\\]|\\.)+)`),
	regexp.MustCompile(secretName + `(?:\\": ?|\s*=\s*|: )\\")([^"\\]+)`), // quoted within a JSON string
	regexp.MustCompile(secretName + `\s*=\s*)('[^']*'|[^\s"&\\]+)`),
	regexp.MustCompile(`(?i)(\b(?:password|api[-_]?key): ?)([^\s"\\]+)`),
	regexp.MustCompile(`((?i:Bearer) |Basic |whsec_)([\w+/=.~-]{6,})`),
	regexp.MustCompile(`(\bmesh_[[:alnum:]]+_)([\w-]{26,})`),     // a token of the admin API
	regexp.MustCompile(`\b()(S[A-Z2-7]{57}|eyJ[\w-]+\.[\w.-]+)`), // an NKEY seed, a JWT
}

// learn notes the secrets among a command's settings.
func (s *secrets) learn(cmd *cobra.Command) {
	s.add(os.Getenv("PGPASSWORD"))
	for name, flag := range settings.FlagsOf(cmd) {
		value := flag.Value.String()
		if settings.SecretNames.MatchString(name) && strings.HasSuffix(name, "-file") {
			s.addFile(value)
		}
		if flag.Value.Type() != "string" || settings.Mask(name, value) == value {
			continue
		}
		s.add(value)
		for _, pattern := range secretInText {
			for _, found := range pattern.FindAllStringSubmatch(value, -1) {
				s.add(strings.Trim(found[2], "'"))
				if decoded, err := url.PathUnescape(found[2]); err == nil {
					s.add(decoded)
				}
			}
		}
	}
	slices.SortFunc(*s, func(a, b string) int { return len(b) - len(a) })
}

// addFile leaves pipes alone: reading one would take the secret from its real reader.
func (s *secrets) addFile(path string) {
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() && info.Size() <= input.MaxFile {
		text, _ := input.ReadText(path)          // a file that cannot be read adds nothing
		for _, line := range input.Lines(text) { // also of a file that is refused as a secret
			s.add(line)
		}
	}
}

func (s *secrets) add(secret string) {
	if len(secret) >= 4 && !slices.Contains(*s, secret) { // a shorter one would mask parts of many words
		quoted := strconv.Quote(secret) // as a log has it
		*s = append(*s, secret, quoted[1:len(quoted)-1])
	}
}

// hide masks the known secrets in a text, and whatever stands in the usual places of one.
func (s secrets) hide(text string) string {
	for _, secret := range s {
		text = strings.ReplaceAll(text, secret, settings.Masked)
	}
	for _, pattern := range secretInText {
		text = pattern.ReplaceAllString(text, "${1}"+settings.Masked+"${3}")
	}
	return text
}

// hideWithPaths is hide for handlers' errors and logs, whose URLs may be anybody's.
func (s secrets) hideWithPaths(text string) string {
	return urlPath.ReplaceAllString(s.hide(text), "${1}"+settings.Masked)
}
