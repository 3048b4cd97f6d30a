package flow

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

func TestItemsKeepTheFieldsOfAnotherVersion(t *testing.T) {
	type line struct{ Cents int }
	type cart struct{ Lines []line }
	const stored = `{"Lines":[{"Cents":1,"Tip":7},{"Cents":2,"Tip":8},{"Cents":1,"Tip":9}]}`
	for want, change := range map[string]func(*cart){
		stored: func(*cart) {},
		`{"Lines":[{"Cents":5,"Tip":7},{"Cents":2,"Tip":8},{"Cents":1,"Tip":9}]}`:             func(c *cart) { c.Lines[0].Cents = 5 },
		`{"Lines":[{"Cents":2,"Tip":8},{"Cents":1,"Tip":7},{"Cents":1,"Tip":9}]}`:             func(c *cart) { slices.Reverse(c.Lines[:2]) },
		`{"Lines":[{"Cents":1,"Tip":7},{"Cents":1,"Tip":9}]}`:                                 func(c *cart) { c.Lines = slices.Delete(c.Lines, 1, 2) },
		`{"Lines":[{"Cents":3},{"Cents":1,"Tip":7},{"Cents":2,"Tip":8},{"Cents":1,"Tip":9}]}`: func(c *cart) { c.Lines = slices.Insert(c.Lines, 0, line{3}) },
		`{"Lines":[]}`:   func(c *cart) { c.Lines = []line{} },
		`{"Lines":null}`: func(c *cart) { c.Lines = nil },
	} {
		if got, _, err := changeData([]byte(stored), change); string(got) != want || err != nil {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
}

// A room prefers the former name of its field.
type room struct{ Guests int }

func (r *room) UnmarshalJSON(data []byte) error {
	var fields map[string]int
	err := json.Unmarshal(data, &fields)
	r.Guests = cmp.Or(fields["Beds"], fields["Guests"])
	return err
}

func TestFormerNameDoesNotOverruleAChange(t *testing.T) {
	type hotel struct {
		List  []room          `json:",omitempty"`
		Map   map[string]room `json:",omitempty"`
		Suite room            `json:",omitzero"`
	}
	for form, change := range map[string]func(*hotel){
		`{"Beds":9,"List":[ROOM]}`: func(h *hotel) { h.List[0].Guests = 1 },
		`{"Map":{"a":ROOM}}`:       func(h *hotel) { h.Map["a"] = room{1} },
		`{"Suite":ROOM}`:           func(h *hotel) { h.Suite.Guests = 1 },
	} {
		stored := strings.ReplaceAll(form, "ROOM", `{"Beds":3,"Floor":2}`)
		want := strings.ReplaceAll(form, "ROOM", `{"Floor":2,"Guests":1}`)
		if got, _, err := changeData([]byte(stored), change); string(got) != want || err != nil {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
}

// A salted value has another encoding each time, as an encrypted one does.
type salted struct{}

func (salted) MarshalText() ([]byte, error) { return []byte(rand.Text()), nil }
func (*salted) UnmarshalText([]byte) error  { return nil }

func TestUnknownFieldStaysBesideAValueWhoseEncodingVaries(t *testing.T) {
	got, _, err := changeData([]byte(`{"Secret":"a","Tip":7}`), func(*struct{ Secret salted }) {})
	if !strings.Contains(string(got), `"Tip":7`) || err != nil {
		t.Errorf("got %s, %v; want the tip", got, err)
	}
}

// A signed value remembers the JSON that it was read from.
type signed struct {
	Secrets []salted
	Rooms   map[string]*room
	raw     string
}

func (s *signed) UnmarshalJSON(data []byte) error {
	type plain signed
	s.raw = string(data)
	return json.Unmarshal(data, (*plain)(s))
}

func TestUnknownFieldStaysIfNeitherEncodingsNorValuesAreEqual(t *testing.T) {
	const stored = `{"Secrets":["a"],"Rooms":{"a":{"Beds":3}},"Tip":7}`
	got, _, err := changeData([]byte(stored), func(s *signed) { s.Rooms["a"].Guests = 1 })
	if !strings.Contains(string(got), `"Tip":7`) || strings.Contains(string(got), "Beds") || err != nil {
		t.Errorf("got %s, %v; want the tip, and no beds", got, err)
	}
}
