package engine

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/engine/consume"
	"jetmesh/internal/engine/invoke"
	"jetmesh/mesh"
)

type orderLine struct {
	Product string `json:"product"`
	Note    string `json:"note,omitempty"`
}

type orderPlaced struct {
	orderStamp
	Total  int            `json:"total"`
	Lines  []orderLine    `json:"lines"`
	ByShop map[string]any `json:"byShop,omitzero"`
	Gift   *orderLine     `json:"gift,omitempty"`
	Plain  bool
}

type orderStamp struct {
	At time.Time `json:"at"`
}

func TestPayloadsAreRefusedByWhatTheyLackOrHave(t *testing.T) {
	t.Parallel()
	const whole = `{"at":"2026-01-02T03:04:05Z","total":12,"lines":[{"product":"tea"}],"plain":true}`
	strict := mesh.Payloads{RefuseUnknown: true}
	cents := mesh.Payloads{VersionHeader: "x-version", Upcast: func(version string, payload []byte) ([]byte, error) {
		switch version {
		case "2":
			return payload, nil
		case "":
			return []byte(strings.Replace(string(payload), `"euros"`, `"total"`, 1)), nil
		}
		return nil, errors.New("not known yet")
	}}
	for name, c := range map[string]struct {
		rules         mesh.Payloads
		version, data string
		total         int
		want          string // in the error; "": none
	}{
		"whole":                     {strict, "", whole, 12, ""},
		"renamed, unknown refused":  {mesh.Payloads{RefuseUnknown: true}, "", strings.Replace(whole, "total", "amount", 1), 0, `unknown field "amount"`},
		"renamed":                   {mesh.Payloads{}, "", strings.Replace(whole, "total", "amount", 1), 0, `field "total" is missing`},
		"renamed below":             {mesh.Payloads{}, "", strings.Replace(whole, "product", "name", 1), 0, `field "lines[0].product" is missing`},
		"embedded field is missing": {strict, "", strings.Replace(whole, `"at":"2026-01-02T03:04:05Z",`, "", 1), 0, `field "at" is missing`},
		"optional struct":           {strict, "", strings.Replace(whole, "}]", `}],"gift":{}`, 1), 0, `field "gift.product" is missing`},
		"null counts as there":      {strict, "", strings.Replace(whole, `[{"product":"tea"}]`, "null", 1), 12, ""},
		"trailing data":             {strict, "", whole + "{}", 0, "after the JSON value"},
		"older form":                {cents, "", strings.Replace(whole, "total", "euros", 1), 12, ""},
		"older form, not converted": {cents, "2", strings.Replace(whole, "total", "euros", 1), 0, `field "total" is missing`},
		"today's form":              {cents, "2", whole, 12, ""},
		"form of tomorrow":          {cents, "3", whole, 0, `upcast from version "3": not known yet`},
	} {
		t.Run(name, func(t *testing.T) {
			var got orderPlaced
			sub := mesh.Handle(mesh.Route[orderPlaced]{Consumer: "orders", Type: "order.placed"}, func(_ context.Context, d mesh.Delivery[orderPlaced]) error { got = d.Data; return nil })
			sub.Payloads = c.rules
			subs, err := merge([]mesh.Subscription{sub}, mesh.Config{})
			if err != nil {
				t.Fatal(err)
			}
			e := mesh.Event{Consumer: "orders", Type: "order.placed", Headers: map[string]string{"x-version": c.version}, Payload: []byte(c.data)}
			handler, _ := subs[0].Handler(&e)
			err = handler(t.Context(), &consume.Call{Event: &e})
			if c.want == "" && (err != nil || got.Total != c.total) {
				t.Errorf("error %v, total %d", err, got.Total)
			}
			var f *invoke.Failure
			invoke.Try(t.Context(), time.Minute, &f, func(context.Context) error { return err })
			if c.want != "" && (f == nil || f.Code != mesh.CodeUndecodable || f.Permanent == strings.Contains(c.want, "is missing") || !strings.Contains(f.Text, c.want)) {
				t.Errorf("failure %+v, want %s", f, c.want)
			}
		})
	}
}

func TestPayloadRulesAreForTypedHandlers(t *testing.T) {
	t.Parallel()
	raw := mesh.Handle(mesh.RawRoute("orders", mesh.AnyType), func(context.Context, mesh.Delivery[[]byte]) error { return nil })
	raw.Payloads.RefuseUnknown = true
	typed := mesh.Handle(mesh.Route[orderPlaced]{Consumer: "bills", Type: "bill.sent"}, func(context.Context, mesh.Delivery[orderPlaced]) error { return nil })
	typed.Payloads.VersionHeader = "x-version"
	_, err := merge([]mesh.Subscription{raw, typed}, mesh.Config{})
	if err == nil || !strings.Contains(err.Error(), "payloads of subscriber orders") || !strings.Contains(err.Error(), "payloads.versionHeader of subscriber bills") {
		t.Errorf("error %v", err)
	}
}

func TestCallReachesItsHandlerWithoutAllocation(t *testing.T) {
	handler := consume.Adapt(func(context.Context, mesh.Delivery[[]byte]) error { return nil }, consume.Decoding{Payloads: mesh.Payloads{RefuseUnknown: true}})
	ctx, call := t.Context(), &consume.Call{Event: &mesh.Event{Payload: []byte("{}")}}
	if n := testing.AllocsPerRun(100, func() { _ = handler(ctx, call) }); n != 0 {
		t.Errorf("%v allocations for a call, want none", n)
	}
}
