package redact

import (
	"strings"
	"testing"
)

func TestHiddenFieldsInFreeText(t *testing.T) {
	t.Parallel()
	h := NewTextHider([]string{"card", "iban"})
	for text, want := range map[string]string{
		`got {"card":"4111","total":5,"IBAN": {"a":1} }`: `got {"card":"…","total":5,"IBAN": "…" }`,
		`{"card":"4111 11…`:                              `{"card":…`,
		`{"card":4111 1111}`:                             `{"card":…`,
		`{"data":"{\"card\":\"4111\"}"}`:                 `{"data":"{\"card\":…`,
		`{\u0022card\u0022:\u00224111\u0022}`:            `{\u0022card\u0022:…`,
		`{&quot;card&quot;:&quot;4111&quot;}`:            `{&quot;card&quot;:…`,
		`/x/%7B%22card%22%3A4111`:                        `/x/%7B%22card%22…`,
		`{'card': '4111'}`:                               `{'card': …`,
		`a=1&card=4111`:                                  `a=1&card=…`,
		`<card>4111</card>`:                              `<card>…`,
		`{Card:4111 Total:5}`:                            `{Card:…`,
		`{"loc":["body","card"],"input":"4111"}`:         `{"loc":["body","card"…`,
		`invalid iban "X"`:                               `invalid iban "…`,
		`invalid iban \"X\"`:                             `invalid iban \"…`,
		`invalid iban “X”`:                               `invalid iban “…`,
		`invalid iban DE89 3704`:                         `invalid iban…`,
		`Key (iban)=(X) already exists`:                  `Key (iban…`,
		`Key (tenant, iban, n)=(acme, X, 1)`:             `Key (tenant, iban…`,
		`Key (lower(iban), "N")=(x, 1)`:                  `Key (lower(iban…`,
		`card, {"iban":"X"}: Key (n)=(1)`:                `card…`,
		`no card, no iban (see the form)`:                `no card, no iban (see the form)`,
		`missing field "card"`:                           `missing field "card"`,
		`the card was declined; discard: true`:           `the card was declined; discard: true`,
	} {
		if got := h.text(text); got != want {
			t.Errorf("%s became %s, want %s", text, got, want)
		}
		if stops := NewList([]string{"card", "iban"}).Search().MatchString(strings.ToLower(text)); want != text && !stops {
			t.Errorf("a search reads all of %s", text)
		}
	}
}
