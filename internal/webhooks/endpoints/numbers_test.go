package endpoints

import (
	"strings"
	"testing"
	"testing/synctest"

	"jetmesh/mesh"
)

func TestNumbersInTransformations(t *testing.T) {
	t.Parallel()
	event := mesh.Event{Payload: []byte(`{"rate":1.234567890123456789,"ids":[123456789012345678901234567890,123456789012345678901234567891],
		"net":10,"half":10.50,"price":490,"one":1.0,"big":18446744073709551614,"far":1e999,"name":"x","in":{"a":[2.50]}}`)}
	for expression, want := range map[string]string{
		// Untouched numbers keep their digits.
		`[data.rate, data.half, data.one, data.far]`:                           `[1.234567890123456789,10.50,1.0,1e999]`,
		`data.ids.filter(i, i > 0).map(i, {"id": i})`:                          `[{"id":123456789012345678901234567890},{"id":123456789012345678901234567891}]`,
		`[data.?rate.orValue(0), data.net > 1 ? data.half : 0] + data["in"].a`: `[1.234567890123456789,10.50,2.50]`,
		// They are numbers like any other.
		`[10.5 == data.half, 11 > data.half, data.half >= data.rate, 2.5 in data["in"].a, {"a": [2.5]} == data["in"], 1 != data.one]`: `[true,true,true,true,true,false]`,
		`[optional.of(10.5) == data.?half, type(data.half) == double, ["a", "b"][data.one]]`:                                          `[true,true,"b"]`,
		`[{data.half: 1}[data.half], data.half in {data.half: 1}, {data.one: 1} == {1: 1}]`:                                           `[1,true,true]`,
		// Arithmetic on operands of one type.
		`[data.price / 100, data.price % 100, data.half * 2.0, data.half * 1.0, -data.half, double(data.rate), int(data.half), string(data.half)]`: `[4,90,21,10.5,-10.5,1.2345678901234567,10,"10.5"]`,
		`[data.name + "y", string(timestamp(0) + duration("1s") - duration("1s"))]`:                                                                `["xy","1970-01-01T00:00:00Z"]`,
		// string() writes no exponent, and rounds no untouched number.
		`[string(1500000.5), string(data.half * 1e6), string(data.half / 1e8), string(data.one), string(data.rate), string(data.ids[1]), string(data.net), string(b"a")]`: `["1500000.5","10500000","0.000000105","1","1.234567890123456789","123456789012345678901234567891","10","a"]`,
		`string(dyn(null))`: "line 1, column 7: function string: no such overload",
		// Mixed operands.
		`[data.net * 1.25, data.half * 2, data.price / 100.0, 1 - data.half, data.half % 4, data.big + 1, data.net * 2 * 1.5, size(data.ids) + 0.5]`: `[12.5,21,4.9,-9.5,2.5,18446744073709551615,30,2.5]`,
		// Rounding takes every kind of number.
		`[math.round(19.99 * 100), int(math.round(data.rate * 100)), math.round(data.net * 100), math.round(data.half), math.round(data.big)]`: `[1999,123,1000,11,18446744073709551614]`,
		// Errors.
		"[1,\n data.name * 2]":     "line 2, column 12: operator *: cannot be applied to string and int",
		`data.net / (data.net-10)`: "line 1, column 10: operator /: division by zero",
		`data.name < data.net`:     "line 1, column 11: operator <: no such overload",
		`int(data.name)`:           "line 1, column 4: function int: type conversion error",
		`1 + data.gross`:           "line 1, column 9: no such key: gross",
		`"a" * 2`:                  "line 1, column 5: found no matching overload",
	} {
		var body []byte
		transform, err := compile(expression)
		if err == nil {
			synctest.Test(t, func(t *testing.T) { body, err = transform(t.Context(), &event) })
		}
		got := string(body)
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%s:\n got %s\nwant %s", expression, got, want)
		}
	}
}

func TestTruncatedProductIsWarnedOf(t *testing.T) {
	t.Parallel()
	for expression, want := range map[string]bool{
		`{"cents": int(data.p * 100)}`:  true,
		`uint(100.0 * data.p)`:          true,
		`int(data.p * 100) / 2`:         true,
		`int(math.round(data.p * 100))`: false,
		`int(size(data) * 2)`:           false,
		`int(data.p) * 100`:             false,
	} {
		e := Endpoint{Transform: expression}
		if got := strings.Join(e.Warnings(new(Endpoint)), "; "); strings.Contains(got, "math.round") != want {
			t.Errorf("%s: got the warnings %q, want advice to round: %t", expression, got, want)
		}
	}
}
