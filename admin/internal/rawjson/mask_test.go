package rawjson_test

import (
	"strings"
	"testing"

	"jetmesh/admin/internal/rawjson"
)

var hidden = []string{"card"}

func TestMaskChangesOnlyHiddenValues(t *testing.T) {
	for payload, want := range map[string]string{
		` {"z": 10.50, "Card" : {"n": [1]} ,"a":"<\u00e9>", "card":1e3}` + "\n": ` {"z": 10.50, "Card" : "…" ,"a":"<\u00e9>", "card":"…"}` + "\n",
		`[{"c\u0061rd":null},"card",[{"card":"a\"b"}]]`:                         `[{"c\u0061rd":"…"},"card",[{"card":"…"}]]`,
		`{"in":"{\"card\":1}","other":"{\"n\":1}"}`:                             `{"in":"…","other":"{\"n\":1}"}`,
		`["[\"{\\\"card\\\":1}\"]",2]`:                                          `["…",2]`,
		`"{\"card\":1}"`:                                                        `"…"`,
		`<card>1</card>`:                                                        `<card>1</card>`,
	} {
		masked := rawjson.Mask([]byte(payload), hidden)
		if string(masked) != want {
			t.Errorf("Mask(%s) = %s, want %s", payload, masked, want)
		}
		if back, err := rawjson.Unmask(masked, []byte(payload), hidden); err != nil || string(back) != payload {
			t.Errorf("Unmask(%s) = %s, %v; want %s", masked, back, err, payload)
		}
	}
}

func TestUnmaskRestoresOnlyCertainValues(t *testing.T) {
	const original = `{"card":4111,"note":"…","to":[{"name":"a","card":1},{"name":"b","card":2}]}`
	for _, c := range []struct{ edited, want, refused string }{
		{edited: `{"n":1.0, "card":"\u2026","note":"…"}`, want: `{"n":1.0, "card":4111,"note":"…"}`},
		{edited: `{"card":"typed"}`, want: `{"card":"typed"}`},
		{edited: `{"to":[{"name": "a", "card": "…"},{"name":"B","card":"…"}]}`, want: `{"to":[{"name": "a", "card": 1},{"name":"B","card":2}]}`},
		{edited: `{"to":[{"name":"b","card":"…"}]}`, refused: "to.0.card"},
		{edited: `{"to":[{"name":"b","card":"…"},{"name":"a","card":"…"}]}`, refused: "to.0.card"},
		{edited: `{"moved":{"card":"…"}}`, refused: "moved.card"},
		{edited: `{"cardNumber":"…"}`, refused: "cardNumber"},
		{edited: `{"card":{"number":"…"}}`, refused: "card.number"},
		{edited: `{"card":"…",}`, refused: "not valid JSON"},
	} {
		got, err := rawjson.Unmask([]byte(c.edited), []byte(original), hidden)
		if string(got) != c.want || (err != nil) != (c.refused != "") || err != nil && !strings.Contains(err.Error(), c.refused) {
			t.Errorf("Unmask(%s) = %s, %v; want %s, or an error containing %q", c.edited, got, err, c.want, c.refused)
		}
	}
}
