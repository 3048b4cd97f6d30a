package flow

import (
	"slices"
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
