package serve

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"jetmesh/cmd/jetmesh/internal/settings"
)

func TestEndpointsOfAllDocumentsAreRead(t *testing.T) {
	t.Parallel()
	got, err := readEndpoints(settingsFile(t, "a:", "  endpoint: https://a.example", "---", "b:", "  endpoint: https://b.example", "  disable-after: 3d",
		"  secrets: [{value: 00112233, not-after: 2030-05-06 07:00:00+02}]"))
	if err != nil || len(got) != 2 {
		t.Fatalf("want 2 endpoints, got %v, %v", got, err)
	}
	b := got["b"]
	if b.DisableAfter != 72*time.Hour || b.Secrets[0].Value != "00112233" || !b.Secrets[0].NotAfter.Equal(time.Date(2030, 5, 6, 5, 0, 0, 0, time.UTC)) {
		t.Errorf("want 72h and the secret 00112233 until 2030-05-06 05:00 UTC, got %v, %+v", b.DisableAfter, b.Secrets)
	}
}

// The page's example is read as it stands.
func TestEndpointsOfThePageAreRead(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../../docs/operating/webhooks.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(page), "## Endpoints in the settings")
	_, text, _ = strings.Cut(text, "```yaml\n")
	text, _, _ = strings.Cut(text, "```")
	file := filepath.Join(t.TempDir(), "endpoints.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	endpoints, err := readEndpoints(file)
	if err != nil || len(endpoints) != 2 || endpoints["billing"].AllowedHosts[0] != "billing.internal" || endpoints["order.paid"].Secrets[1].NotAfter.Year() != 2027 {
		t.Errorf("want the page's endpoints billing and order.paid, got %v, %v", endpoints, err)
	}
}

func TestDamagedFilesAreNamedWithLineAndRemedy(t *testing.T) {
	t.Parallel()
	const first = "token: s3cret\n"
	for text, want := range map[string]string{
		widen(first, 2):                       ":1: the text holds a NUL character: save it as UTF-8",
		"\xff\xfe\x00\x00" + widen(first, 4):  ":1: the text holds a NUL character: save it as UTF-8",
		first + "# f\xfcr alle":               ":2: the byte in column 4 is not UTF-8: save the file as UTF-8",
		first + "\x1a":                        ":2: column 1 holds the control character U+001A: delete it",
		first + "schema:\u00a0shop":           ":2: column 8 holds a no-break space",
		first + "schema: shop\u00a0":          ":2: column 13 holds a no-break space",
		first + "roles: [relay,\u00a0admin]":  ":2: column 15 holds a no-break space",
		first + "\ufeffschema: shop":          ":2: column 1 holds an invisible character (U+FEFF)",
		"```yaml\n" + first + "```":           ":1: this line is a Markdown code fence: delete it",
		"token: “s3cret”":                     ":1: typographic quotes",
		first + "roles:\n\t- relay":           ":3: is not valid YAML: indent with spaces",
		"schema=shop\n" + first:               ":1: is not valid YAML: write `name: value`, with a colon",
		first + `nats-ca: "C:\Users\ca.pem"`:  ":2: is not valid YAML: put a value with backslashes in single quotes",
		first + "roles: [relay\nschema: shop": ":2: is not valid YAML: close the quote or bracket",
		"schema: shop\ntoken: *s3cret":        ":2: is not valid YAML: write",
	} {
		path := settingsFile(t, text)
		ofSettings := loadSettings(path)
		_, ofEndpoints := readEndpoints(path)
		for _, err := range []error{ofSettings, ofEndpoints} {
			if err == nil || !strings.Contains(err.Error(), path+want) || strings.Contains(err.Error(), "s3cret") {
				t.Errorf("%q: %v, want %s", text, err, want)
			}
		}
	}
}

// loadSettings reads a settings file as a command with --config does.
func loadSettings(path string) error {
	var s settings.Settings
	root, cmd := &cobra.Command{Use: "jetmesh"}, &cobra.Command{Use: "serve"}
	root.AddCommand(cmd)
	s.Register(root.PersistentFlags())
	if err := root.PersistentFlags().Set("config", path); err != nil {
		return err
	}
	return s.Complete(cmd)
}

// widen encodes ASCII as little-endian UTF-16 or UTF-32.
func widen(text string, size int) string {
	zeros := strings.Repeat("\x00", size-1)
	return strings.Join(strings.Split(text, ""), zeros) + zeros
}

// settingsFile writes lines to a temporary file and returns its path.
func settingsFile(t *testing.T, lines ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "jetmesh.yaml")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestEmptySecretOfAnEndpointIsRefused(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"secret:", `secret: ""`, "secret: #hush", "secret: null", "secret: ' '", "secrets:", "secrets: []"} {
		_, err := readEndpoints(settingsFile(t, "a:", "  endpoint: https://a.example", "  "+line))
		if err == nil || !strings.Contains(err.Error(), "endpoints.a.secret") {
			t.Errorf("%s: got %v, want an error that names the field", line, err)
		}
		for _, unused := range []string{"signing-enabled: false", "enabled: false"} {
			if _, err := readEndpoints(settingsFile(t, "a:", "  endpoint: https://a.example", "  "+unused, "  "+line)); err != nil {
				t.Errorf("%s with %s: %v", line, unused, err)
			}
		}
	}
}

func TestVariablesInTheEndpointsFileAreWarnedOf(t *testing.T) {
	t.Parallel()
	w := WebhookSettings{httpOnly: true, endpointsFile: settingsFile(t,
		"a:", "  endpoint: https://a.example/%C3%A4", "  secret: ${HUSH_HUSH}", "  headers: {Authorization: Bearer $HUSH}")}
	var log strings.Builder
	_, _ = w.load(zerolog.New(&log)) // the flags' defaults are missing
	if text := log.String(); strings.Count(text, "\n") != 2 || !strings.Contains(text, "a.secret") || !strings.Contains(text, "a.headers.Authorization") || strings.Contains(text, "HUSH") {
		t.Errorf("the log is %q; want warnings of the secret and the header, without their values", text)
	}
}
