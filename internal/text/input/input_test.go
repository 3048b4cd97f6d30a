package input_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"jetmesh/internal/text/input"
)

func saved(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// powerShell is text as Windows PowerShell's > saves it.
func powerShell(text string) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune(input.BOM + strings.ReplaceAll(text, "\n", "\r\n"))) {
		data = append(data, byte(unit), byte(unit>>8))
	}
	return string(data)
}

// check compares a result with want. A want that begins with ! is a part of the error.
func check(t *testing.T, text string, got any, err error, want string) {
	t.Helper()
	if cause, refused := strings.CutPrefix(want, "!"); refused {
		if err == nil || !strings.Contains(err.Error(), cause) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got %v, %v; want an error with %q", text, got, err, cause)
		}
	} else if err != nil || fmt.Sprint(got) != want {
		t.Errorf("%q: got %v, %v; want %s", text, got, err, want)
	}
}

func TestSecretIsReadOrRejectedAsAmbiguous(t *testing.T) {
	t.Parallel()
	const key = "whsec_hunter2="
	all := func(want string) [3]string { return [3]string{want, want, want} }
	for text, want := range map[string][3]string{ // as a token, a password and a signing key
		key:                          all(key),
		"\n" + key + "\r\n \n":       all(key),
		powerShell(key + "\n"):       all(key),
		"hunter2 für \"alle\" #1\n":  all(`hunter2 für "alle" #1`),
		input.BOM + key:              {key, key, "!byte order mark"},
		"\t" + key:                   {key, "!begins with a space", "!begins with a space"},
		key + " \r\n":                {key, "!ends with a space", "!ends with a space"},
		key + "\u200b":               {key, "!(U+200B) in column 15", "!(U+200B) in column 15"},
		"hunter2\u00a0hunter2":       all("!(U+00A0) in column 8"),
		`"` + key + `"`:              all("!quotes"),
		"“" + key + "”":              all("!quotes"),
		"${HUNTER2}\n":               all("!a variable"),
		"{{ .Values.hunter2 }}":      all("!a variable"),
		"$hunter2${":                 all("$hunter2${"),
		"SECRET=" + key:              all("!text before whsec_"),
		"# for staging\n" + key:      all("!has 2 lines"),
		"hunter2\xfc":                all("!not UTF-8"),
		powerShell(key)[2:]:          all("!line 1, column 2: the text holds a NUL character: save it as UTF-8"),
		powerShell(key) + "\x00\xd8": all("!line 1, column 15: a character of the UTF-16 text is damaged"),
		input.BOM + key + "\xfc":     {"!not UTF-8", "!not UTF-8", "!byte order mark"},
		input.BOM + "\r\n":           all("!holds no secret"),
		strings.Repeat("x", 100<<10): all("!larger than"),
	} {
		for i, kind := range []input.SecretKind{input.Token, input.Password, input.SigningKey} {
			got, err := input.ReadSecret(saved(t, text), kind)
			check(t, text, got, err, want[i])
		}
	}
}

func TestJSONIsUnchangedOrErrorHasLineAndColumn(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		input.BOM + "{ \"a\": 1.0 }\r\n": "{ \"a\": 1.0 }\r\n",
		powerShell(`["é😀"]`):             `["é😀"]`,
		"{\r\n  \"é\": 1,\r\n}":          "!line 3, column 1: delete the comma",
		"{\n\"é\": 'x'}":                 "!line 2, column 6: JSON takes only plain double quotes",
		`{"a": [1`:                       "!line 1, column 9: the text ends early",
		`{"a": 1]`:                       "!line 1, column 8: unexpected",
		"{}\n{}":                         "!line 2, column 1: more text follows",
		"{\"a\":\u00a01}":                "!column 6: invisible character (U+00A0)",
		`"C:\Users"`:                     "!column 5: unknown escape",
		"\"f\xfcr\"":                     "!line 1, column 3: this byte is not UTF-8",
	} {
		got, err := input.JSON([]byte(text))
		check(t, text, string(got), err, want)
	}
}

func TestDurationsTakeDays(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"7d": "168h0m0s", "1.5d": "36h0m0s", "1d12h30m": "36h30m0s", "-1d1h": "-25h0m0s", "0": "0s", "-90s": "-1m30s", "2d\r": "48h0m0s",
		"": "!7d", "7": "!7d", "d": "!7d", "1d2": "!7d", "1d-1h": "!7d", "1h1d": "!7d", "1.2.3d": "!7d", "106752d": "!7d", "106751d24h": "!7d",
	} {
		got, err := input.Duration(text)
		check(t, text, got, err, want)
	}
}

func TestTimesTakeDatesAndWhatPsqlPrints(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"2027-03-04":                      "2027-03-04T00:00:00Z",
		"2027-03-04t05:06:07z":            "2027-03-04T05:06:07Z",
		" 2027-03-04 05:06:07.123456+00 ": "2027-03-04T05:06:07.123456Z",
		"2027-03-04 05:06:07-08":          "2027-03-04T13:06:07Z",
		"2027-03-04 05:06:07+05:30":       "2027-03-03T23:36:07Z",
		"'2027-03-04 05:06:07 +0100'":     "2027-03-04T04:06:07Z",
		"2027-03-04 05:06 UTC":            "2027-03-04T05:06:00Z",
		"2027-03-04 05:06:07":             "!time zone",
		"2027-03-04 05:06:07 CST":         "!must be a time",
		"2027-02-30":                      "!must be a time",
		"03/04/2027":                      "!must be a time",
	} {
		got, err := input.Time(text)
		check(t, text, got.UTC().Format(time.RFC3339Nano), err, want)
	}
}

func TestIDsAreFoundInListsAndTables(t *testing.T) {
	t.Parallel()
	const a, b = "019b0000-aaaa-7bbb-8ccc-00000000000a", "019b0000-aaaa-7bbb-8ccc-00000000000b"
	fill := strings.NewReplacer("$a", a, "$b", b, "$A", strings.ToUpper(a), "$h", strings.ReplaceAll(b, "-", ""))
	for text, want := range map[string]string{
		"$A\n\n {$b} \n":  "[$a $b]",
		"\"$a\",\n'$h'\n": "[$a $b]",
		`["$A", "$b"]`:    "[$a $b]",
		" event_id \n----------\n $a\n $b\n(2 rows)\n\nTime: 0.4 ms\n": "[$a $b]",
		" min \n-----\n $a\n(1 row)\n":                                 "[$a]",
		" id \n----\n(0 rows)\n":                                       "[]",
		"id\n$a\n(1 row)\n":                                            "[$a]",
		" aggregate_id | id | error \n---+---+---\n $b | $a | x, y+\n | | z\n 7 | $b |\n(2 rows)": "[$a $b]",
		"+----+\n| id |\n+----+\n| $a |\n+----+\n":                                                "[$a]",
		"-[ RECORD 1 ]--\nid | $a\ntrace_id | $b\n":                                               "[$a]",
		"error,ID\n\"x, y\",$a\n":                                                                 "[$a]",
		"type;id\nx;$a\n;\n":                                                                      "[$a]",
		"sep=;\ntype;id\nx, y;$a\n":                                                               "[$a]",
		"\"sep=,\"\nid\n$a\n":                                                                     "[$a]",
		"sep=;\n$a\n$b\n":                                                                         "[$a $b]",
		"sep=:\ntype:id\nx,y:$a\n":                                                                "[$a]",
		"Failed events, March\n\ntype;id\nx;$a\n":                                                 "[$a]",
		"Export,2027\n,\nid,type\n$a,x\n":                                                         "[$a]",
		"Failed events\nevent_id\n$a\n":                                                           "[$a]",
		"Customer,customer_id\ntype,id\nx,$a\n":                                                   "[$a]",
		"  Failed\n id | type\n---+---\n $a | x\n":                                                "[$a]",
		"Failed\ntrace_id,type\n$a,x\n":                                                           "!no column id",
		"$a\nid\n$b\n":                                                                            "[$a id $b]",
		"Failed\nid,type\n$a\n":                                                                   "!line 3 does not have the columns",
		"$a\n---\n$b\n":                                                                           "[$a $b]",
		"17\n18\n":                                                                                "[17 18]",
		"webhook.Billing\n":                                                                       "[webhook.Billing]",
		"$a\n$a|$b\n":                                                                             "!line 2 has several values",
		" trace_id | type\n---+---\n $a | x\n":                                                    "!no column id",
		" error | id\n---+---\n x|$b | $a\n":                                                      "!line 3 does not have the columns",
		`[{"id": "$a"}]`:                                                                          "!only ids",
	} {
		for _, end := range []string{"\n", "\r\n", "\r"} {
			text := strings.ReplaceAll(text, "\n", end)
			got, err := input.IDs(fill.Replace(text), "id")
			check(t, text, got, err, fill.Replace(want))
		}
	}
}

func TestYAMLKeepsWhatWasWritten(t *testing.T) {
	t.Parallel()
	type entry struct {
		Any   json.RawMessage `yaml:"any" json:",omitempty"`
		Text  string          `yaml:"text" json:",omitempty"`
		Count int             `yaml:"count" json:",omitempty"`
		Rate  float64         `yaml:"rate" json:",omitempty"`
		Wait  time.Duration   `yaml:"wait" json:",omitempty"`
		Until time.Time       `yaml:"until" json:",omitzero"`
	}
	for text, want := range map[string]string{
		"---\na: {count: 1}\n---\n---\nb: {count: 2}\n...\n":                  `{"a":{"Count":1},"b":{"Count":2}}`,
		"a: &base {count: 1, text: x}\nb: {text: 007, <<: *base}":             `{"a":{"Text":"x","Count":1},"b":{"Text":"007","Count":1}}`,
		"a: {any: [00501, 089, +15550100, 0x1F, 2027-03-04, no, 12:30, '5']}": `{"a":{"Any":["00501","089","+15550100","0x1F","2027-03-04","no","12:30","5"]}}`,
		"a: {any: [0, -7, 1.10, .5, 1_000, 1e3, 123456789012345678901234]}":   `{"a":{"Any":[0,-7,1.10,0.5,1000,1e3,123456789012345678901234]}}`,
		"a: {any: {404: True, x: ~}}":                                         `{"a":{"Any":{"404":true,"x":null}}}`,
		"{\n\t\"a\": {\"any\": [\"\\/\\ud83d\\ude00\", 1.10, true, \"1\"]}}":  `{"a":{"Any":["/😀",1.10,true,"1"]}}`,
		`a: {any: ["x\/y", "x\\/y", 'x\/y']}`:                                 `{"a":{"Any":["x/y","x\\/y","x\\/y"]}}`,
		"a:\n  text: |\n    ```\n    “x”\u00a0\n":                             "{\"a\":{\"Text\":\"```\\n“x”\u00a0\\n\"}}",
		powerShell("a:\n  wait: 1d\n  until: 2027-03-04 05:06:07+00\n"):       `{"a":{"Wait":86400000000000,"Until":"2027-03-04T05:06:07Z"}}`,
		"a: {until: 2027-03-04 05:06:07}":                                     `{"a":{"Until":"2027-03-04T05:06:07Z"}}`,
		"a: {count: 010, rate: 010}":                                          `{"a":{"Count":10,"Rate":10}}`,
		"a: {count: 089, rate: 00.5}":                                         `{"a":{"Count":89,"Rate":0.5}}`,
		"a: {count: 0x10, rate: 1_000}":                                       `{"a":{"Count":16,"Rate":1000}}`,
		"a: {count: 1e3}\nb: {count: 8.0}":                                    `{"a":{"Count":1000},"b":{"Count":8}}`,
		"a: &base {count: 1}\n---\nb: *base":                                  `{"a":{"Count":1},"b":{"Count":1}}`,
		"a:\n  text: !":                                                       "!:2: YAML drops a value",
		"a:\n  text: *PATH":                                                   "!:2: is not valid YAML: write a value that begins with *",
		"a:\n  text: 'hunter2'#x":                                             "!:2: is not valid YAML: put a space before the #",
		"a:\n  text: 'hunter2\n  count: 1\n":                                  "!:2: is not valid YAML: close the quote",
		"a:\n  text: hunter2\xfc":                                             "!:2: the byte in column 16 is not UTF-8",
		"a: {count: 2.5}":                                                     "!:1: count must be a whole number",
		"a: {count: 1.000}":                                                   "!:1: count must be a whole number",
		"a: {rate: .nan}":                                                     "!:1: rate must be a number",
		"a: {}\n---\na: {}":                                                   "!:3: a was given before, in line 1",
		"a: {}\n---\nb: {}\nc: [\n":                                           "!:4: is not valid YAML",
		"a: {}\n---\n- hunter2":                                               "!:3: must be lines",
		"a:\n  count: hunter2":                                                "!:2: count must be a whole number",
		"a:\n  wait: 30":                                                      "!:2: wait must be a duration",
		"a: {text:hunter2}":                                                   "!:1: unknown field: a takes any, text, count, rate, wait, until",
		"a:\n  text: !hunter2":                                                "!:2: YAML drops a value",
		"a:\n  text: &hunter2":                                                "!:2: YAML drops a value",
		"a:\n\u00a0\u00a0text: x":                                             "!:2: a no-break space",
		"a:\n  text:\u00a0x\n  count: 1":                                      "!:2: column 8 holds a no-break space",
		"// types\n{\"a\": {}}":                                               "!:1: is not valid YAML: a comment begins with #",
		"a: &a {any: [*a]}":                                                   "!nested too deeply",
		"{\"a\": {},\n \"b\": {\"txt\": 1}}":                                  "!:2: unknown field",
		"{\"a\": {}\n \"b\": {}}":                                             "!:2: is not valid YAML: close the quote or bracket, and put commas between",
	} {
		forms := []string{text}
		if utf8.ValidString(text) {
			forms = append(forms, input.BOM+strings.ReplaceAll(text, "\n", "\r\n"), powerShell(text))
		}
		for _, text := range forms {
			values, err := input.DecodeYAML[entry](saved(t, text), input.Prose)
			got, _ := json.Marshal(values)
			check(t, text, string(got), err, want)
		}
	}
}
