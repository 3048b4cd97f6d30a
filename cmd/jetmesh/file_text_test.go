package main

import (
	"strings"
	"testing"
)

// widen encodes ASCII as little-endian UTF-16 or UTF-32.
func widen(text string, size int) string {
	zeros := strings.Repeat("\x00", size-1)
	return strings.Join(strings.Split(text, ""), zeros) + zeros
}

func TestDamagedFilesAreNamedWithLineAndRemedy(t *testing.T) {
	t.Parallel()
	const first = "token: s3cret\n"
	for text, want := range map[string]string{
		widen(first, 2):                       ":1: the file is encoded as UTF-16 without a byte order mark: save it as UTF-8",
		"\xff\xfe\x00\x00" + widen(first, 4):  ":1: the file is encoded as UTF-32",
		first + "# f\xfcr alle":               ":2: the byte in column 4 is not UTF-8: save the file as UTF-8",
		first + "\x1a":                        ":2: column 1 holds the control character U+001A: delete it",
		first + "schema:\u00a0shop":           ":2: column 8 holds a no-break space",
		first + "schema: shop\u00a0":          ":2: column 13 holds a no-break space",
		first + "roles: [relay,\u00a0admin]":  ":2: column 15 holds a no-break space",
		first + "\ufeffschema: shop":          ":2: column 1 holds an invisible character (U+FEFF)",
		"```yaml\n" + first + "```":           ":3: this line is a Markdown code fence: delete it",
		"token: “s3cret”":                     ":1: typographic quotes",
		first + "roles:\n\t- relay":           ":3: is not valid YAML: indent with spaces",
		"schema=shop\n" + first:               ":1: is not valid YAML: write `name: value`, with a colon",
		first + `nats-ca: "C:\Users\ca.pem"`:  ":2: is not valid YAML: put a value with backslashes in single quotes",
		first + "roles: [relay\nschema: shop": ":2: is not valid YAML: close the quote or bracket",
		"schema: shop\ntoken: *s3cret":        ":2: is not valid YAML: write",
	} {
		path := settingsFile(t, text)
		_, ofSettings := readFile(path)
		_, ofEndpoints := readEndpoints(path)
		for _, err := range []error{ofSettings, ofEndpoints} {
			if err == nil || !strings.Contains(err.Error(), path+want) || strings.Contains(err.Error(), "s3cret") {
				t.Errorf("%q: %v, want %s", text, err, want)
			}
		}
	}
}

func TestHarmlessFormsOfFilesAreRead(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"\ufeffname: shop\r\n":                    "shop",
		"\xff\xfe" + widen("name: shop\r\n", 2):   "shop",
		"#\u00a0“note”\rname: shop # 5\u00a0s\r":  "shop",
		"name: '\u00a0“shop”'":                    "\u00a0“shop”",
		"name: Ann’s\u00a0shop <ann@example.com>": "Ann’s\u00a0shop <ann@example.com>",
	} {
		if f, err := readFile(settingsFile(t, text)); err != nil || f.entries["name"].text != want {
			t.Errorf("%q: %+v, %v", text, f.entries, err)
		}
	}
}
