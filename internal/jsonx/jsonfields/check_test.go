package jsonfields_test

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"jetmesh/internal/jsonx/jsonfields"
)

type (
	orderLine struct {
		Product  string `json:"product"`
		Quantity int    `json:"quantity"`
		Cents    int64  `json:"cents"`
		Note     string `json:"note,omitempty"`
	}
	order struct {
		ID       string      `json:"id"`
		Customer string      `json:"customer"`
		Cents    int64       `json:"cents"`
		At       time.Time   `json:"at"`
		Lines    []orderLine `json:"lines"`
	}
)

func orderOf(lines int) []byte {
	payload, _ := json.Marshal(order{ID: "o-1234567", Customer: "ada@example.com", Cents: 4200, At: time.Unix(1e9, 0).UTC(),
		Lines: slices.Repeat([]orderLine{{"Green tea, 100 g", 2, 2100, `a "gift"`}}, lines)})
	return payload
}

func BenchmarkUnmarshal(b *testing.B) {
	for _, payload := range [][]byte{orderOf(0), orderOf(1000)} {
		for name, unmarshal := range map[string]func([]byte, any) error{"unchecked": json.Unmarshal, "checked": jsonfields.Unmarshal} {
			b.Run(fmt.Sprintf("%dB/%s", len(payload), name), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if err := unmarshal(payload, new(order)); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

func TestCheckOfACompletePayloadDoesNotAllocate(t *testing.T) {
	payload := orderOf(10)
	var err error
	if n := testing.AllocsPerRun(10, func() { err = jsonfields.Check(reflect.TypeFor[order](), payload) }); n > 0 || err != nil {
		t.Errorf("%v allocations, error %v", n, err)
	}
}

// The scanner trusts its input, so any JSON that decodes must be safe for it. The judge is the same value, encoded again.
func FuzzCheckReadsAnyValidJSON(f *testing.F) {
	type tree struct {
		A    string          `json:"a"`
		Kids []tree          `json:"kids,omitempty"`
		By   map[string]tree `json:"by,omitempty"`
	}
	for _, seed := range []string{
		` { "x" : [ 1 , { "}" : "\\" } , "\"]" ] , "a" : "\\\"" , "kids" : [ ] , "by" : { } , "y" : -1e3 } `,
		"{\"kids\":[{\"\\u0061\":null},\n{\"a\":\"\",\"\":true\t}],\"a\":\"\"}", `{"by":{"\\":{"b":{}}},"a":""}`, `{}`, ` null `,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		err := jsonfields.Unmarshal(payload, new(tree))
		var value any
		if json.Unmarshal(payload, &value) != nil || err != nil {
			return
		}
		plain, _ := json.Marshal(value)
		if err := jsonfields.Unmarshal(plain, new(tree)); jsonfields.IsIncomplete(err) {
			t.Errorf("%s is complete, but for %s: %v", payload, plain, err)
		}
	})
}
