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
	"jetmesh/internal/text/input"
)

// secrets lists the passwords, tokens and keys found in the settings, longest first.
type secrets []string

// secretNamePattern matches words that precede a secret. It leaves a capture group open for the patterns below to
// close.
const secretNamePattern = `(?i)((?:password|passwd|passphrase|secret|token|(?:api|access|secret|private|routing)[-_]?key)`

// urlPath matches a URL's path and query. Go's HTTP errors quote the URL, and chat webhooks have their secret in the
// path.
var urlPath = regexp.MustCompile(`(https?://[^\s/?"\\]+[/?])(?:[^\s"\\]|\\u0026)+`)

// secretInText matches common forms of secrets in free text. In each pattern, group 1 is kept and group 2 is the
// secret.
var secretInText = []*regexp.Regexp{
	regexp.MustCompile(`(://[^\s:/@]*:)((?:[^\s,"]|,[^\s,"@/]*)+?)(@[^\s,"@]*(?:[\s,"]|$))`),
	regexp.MustCompile(`((?:nats|tls|wss?|https?)://)([^\s:/@]+)(@)`),
	regexp.MustCompile(secretNamePattern + `(?:": ?|\s*=\s*|: )")((?:[^"\\]|\\.)+)`),
	regexp.MustCompile(secretNamePattern + `(?:\\": ?|\s*=\s*|: )\\")([^"\\]+)`), // a secret in quotes within a JSON string
	regexp.MustCompile(secretNamePattern + `\s*=\s*)('[^']*'|[^\s"&\\]+)`),
	regexp.MustCompile(`(?i)(\b(?:password|api[-_]?key): ?)([^\s"\\]+)`),
	regexp.MustCompile(`((?i:Bearer) |Basic |whsec_)([\w+/=.~-]{6,})`),
	regexp.MustCompile(`(\bmesh_[[:alnum:]]+_)([\w-]{26,})`),     // a token of the admin API
	regexp.MustCompile(`\b()(S[A-Z2-7]{57}|eyJ[\w-]+\.[\w.-]+)`), // an NKEY seed, a JWT
}

// collect adds the secrets found in a command's settings.
func (s *secrets) collect(cmd *cobra.Command) {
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

// addFile adds each line of a secret file. It skips pipes, because reading one would consume the secret.
func (s *secrets) addFile(path string) {
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() && info.Size() <= input.MaxFile {
		text, _ := input.ReadText(path)          // a file that cannot be read adds nothing
		for _, line := range input.Lines(text) { // mask every line, even if the file is not a valid secret
			s.add(line)
		}
	}
}

func (s *secrets) add(secret string) {
	if len(secret) >= 4 && !slices.Contains(*s, secret) { // masking a shorter secret would also hit parts of ordinary words
		quoted := strconv.Quote(secret) // the escaped form that appears in logs
		*s = append(*s, secret, quoted[1:len(quoted)-1])
	}
}

// mask replaces the known secrets in text, and anything that matches secretInText.
func (s secrets) mask(text string) string {
	for _, secret := range s {
		text = strings.ReplaceAll(text, secret, settings.Masked)
	}
	for _, pattern := range secretInText {
		text = pattern.ReplaceAllString(text, "${1}"+settings.Masked+"${3}")
	}
	return text
}

// maskWithPaths is like mask, but also hides URL paths, because handlers' errors and logs may quote third-party URLs.
func (s secrets) maskWithPaths(text string) string {
	return urlPath.ReplaceAllString(s.mask(text), "${1}"+settings.Masked)
}
