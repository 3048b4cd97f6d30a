package jsonfields_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/google/uuid"

	"jetmesh/internal/jsonx/jsonfields"
)

// A dated has its own JSON methods, in place of the embedded ones.
type dated struct {
	time.Time
	Cents int
}

func (d dated) MarshalJSON() ([]byte, error) { return json.Marshal([]any{d.Time, d.Cents}) }

func (d *dated) UnmarshalJSON(data []byte) error {
	return json.Unmarshal(data, &[]any{&d.Time, &d.Cents})
}

func TestLostFindsWhatJSONDropsOrChanges(t *testing.T) {
	t.Parallel()
	type (
		Boat struct{ ID int }
		Card struct{ ID int }
		hold struct {
			uuid.UUID
			Cents int
		}
		due struct {
			time.Time
			Cents int
		}
		pair struct {
			Boat
			*Card
		}
		shadow struct {
			Boat
			ID int
		}
	)
	id, at := uuid.New(), time.Unix(1, 0).UTC()
	for _, c := range []struct {
		value any
		want  string
	}{
		{hold{id, 500}, ".Cents"},
		{[]*due{{at, 500}}, "[].Cents"},
		{pair{Boat{1}, nil}, ".Boat.ID"},
		{pair{Card: &Card{2}}, ".Card.ID"},
		{shadow{Boat{1}, 2}, ".Boat.ID"},
		{struct{ Name string }{"\xff"}, ".Name"},
		{map[string]int{"\xff": 1}, ".*"},
		{hold{id, 0}, ""},
		{dated{at, 500}, ""},
		{shadow{ID: 2}, ""},
		{struct{ *time.Time }{&at}, ""},
		{struct{ Raw []byte }{[]byte{0xff}}, ""},
	} {
		if field, remedy := jsonfields.Lost(c.value); field != c.want || (remedy == "") != (c.want == "") {
			t.Errorf("%#v: got %q with the remedy %q, want %q", c.value, field, remedy, c.want)
		}
	}
}
