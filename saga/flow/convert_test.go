package flow

import (
	"encoding/json"
	"math/big"
	"strings"
	"testing"
)

func TestConversionMayNotEmptyAStoredField(t *testing.T) {
	type line struct{ Price int }
	type base struct{ Owner string }
	type data struct {
		base
		Amount int `json:"amount"`
		Lines  []line
		ByName map[string]*line
		Exact  big.Int
		Count  *int
		Gift   bool
	}
	for _, c := range []struct {
		stored  string
		convert func(*data)
		emptied string
	}{
		{`"amount":100`, func(d *data) { d.Amount = 0 }, "amount"},
		{`"amount":100,"Lines":"retyped"`, func(d *data) { d.Amount = 0 }, "amount"},
		{`"Owner":"ada"`, func(d *data) { *d = data{} }, "Owner"},
		{`"Lines":[{"Price":1}]`, func(d *data) { d.Lines = []line{} }, "Lines"},
		{`"Lines":[{"Price":1},{"Price":2}]`, func(d *data) { d.Lines[1].Price = 0 }, "Lines[].Price"},
		{`"ByName":{"ada":{"Price":1}}`, func(d *data) { d.ByName["ada"].Price = 0 }, "ByName.*.Price"},
		{`"Exact":100`, func(d *data) { d.Exact = big.Int{} }, "Exact"},
		{`"Count":1`, func(d *data) { d.Count = nil }, "Count"},

		{`"amount":100`, func(d *data) { d.Amount = 1 }, ""},
		{`"amount":0,"Exact":0`, func(d *data) { *d = data{} }, ""},
		{`"Count":"none"`, func(d *data) { d.Count = nil }, ""},
		{`"Lines":[{"Price":1},{}]`, func(d *data) { d.Lines = d.Lines[:1] }, ""},
	} {
		def := Definition[data]{Convert: func(stored json.RawMessage) (d data, _ error) {
			_ = json.Unmarshal(stored, &d) // some fields are retyped
			c.convert(&d)
			return d, nil
		}}
		_, _, err := def.read([]byte(`{"removed":1,`+c.stored+`}`), []string{})
		if (err == nil) != (c.emptied == "") || err != nil && !strings.Contains(err.Error(), `"`+c.emptied+`"`) {
			t.Errorf("%s: got %v, want the emptied field %q", c.stored, err, c.emptied)
		}
	}
}

func TestConversionMayClearAFieldOfOldData(t *testing.T) {
	type address struct{ Street, Locker string }
	def := Definition[address]{Convert: func(stored json.RawMessage) (address, error) {
		var old struct {
			address
			IsLocker bool
		}
		err := json.Unmarshal(stored, &old)
		if old.IsLocker {
			return address{Locker: old.Street}, err
		}
		return old.address, err
	}}
	got, _, err := def.read([]byte(`{"Street":"L-7","IsLocker":true}`), []string{})
	if want := `{"Street":"","Locker":"L-7"}`; err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}
