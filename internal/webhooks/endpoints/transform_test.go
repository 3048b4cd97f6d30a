package endpoints

import (
	"strings"
	"testing"
	"testing/synctest"

	"jetmesh/mesh"
)

func TestTransformations(t *testing.T) {
	t.Parallel()
	event := mesh.Event{Type: "order.paid", Payload: []byte(`{"id":9007199254740993,"price":1.5,"none":null,"many":[` + strings.Repeat("1,", 999) +
		`1],"long":"` + strings.Repeat("x", 200_000) + `"}`)}
	for expression, want := range map[string]string{
		`{"t": event.type, "id": data.id, "n": data.none}`:          `{"id":9007199254740993,"n":null,"t":"order.paid"}`,
		`data.price > 2 ? data : null`:                              "skipped",
		`data.price > 1 ? dyn({"a": 1}) : null`:                     `{"a":1}`,
		`[data.many.map(x, x + 1).size()]`:                          `[1000]`,
		`data.?coupon.orValue("none")`:                              `"none"`,
		`data.coupon`:                                               "no such key",
		`{1: 2}`:                                                    "not a string",
		`payload.id`:                                                "line 1, column 1: undeclared reference",
		`[data, data, data, data, data, data]`:                      "larger than 1 MiB",
		`[data.long]` + strings.Repeat(`.map(s, s + s + s + s)`, 3): "cost limit",
	} {
		var body []byte
		transform, err := compile(expression)
		if err == nil {
			// On fake time, since a transformation has only a second.
			synctest.Test(t, func(t *testing.T) { body, err = transform(t.Context(), &event) })
		}
		got := string(body)
		if err != nil {
			got = err.Error()
		} else if body == nil {
			got = "skipped"
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: %.200s, want %s", expression, got, want)
		}
	}
}
