package cli

import (
	"context"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"jetmesh/admin/client"
	"jetmesh/internal/engine"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/mesh"
)

func contractsFile(t *testing.T, f shape.File) string {
	path := filepath.Join(t.TempDir(), "contracts.json")
	if err := os.WriteFile(path, f.Encode(), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestContractsCheckFailsOnABreak(t *testing.T) {
	t.Parallel()
	type order struct {
		Cents int `json:"cents"`
	}
	o := operated(t)
	typed := mesh.Handle(mesh.Route[order]{Consumer: "loyalty", Type: "order.placed"}, func(context.Context, mesh.Delivery[order]) error { return nil })
	o.Handle(typed, mesh.Handle(mesh.RawRoute("mail", "order.paid"), func(context.Context, mesh.Delivery[[]byte]) error { return nil }))
	writes := func(eventType string, v any) string {
		return contractsFile(t, shape.File{Writers: []shape.Writer{{Type: eventType, Shape: shape.OfWriter(reflect.TypeOf(v))}}})
	}
	renamed, unknown := writes("order.placed", struct{ Amount int }{}), writes("order.paid", order{})
	o.await(`order.placed: loyalty reads "cents" (integer), which would no longer be written`, "contracts check "+renamed)
	o.expect(exitFailure, "Breaks:", "would break a reader", "contracts check", renamed)
	if got := answers[client.ContractCheck](o, exitFailure, "contracts check", renamed)[0]; len(got.Findings) != 1 || got.Findings[0].Field != "cents" {
		t.Errorf("got %+v, want one finding for cents", got)
	}
	o.expect(exitOK, "Safe. Compared 1 writer with 1 reader", "", "contracts check", writes("order.placed", order{}))
	o.expect(exitFailure, "Left out: the base, which is the file itself", "", "contracts check", renamed, "--base", renamed)
	o.expect(exitOK, "No new breaks.", "", "contracts check", renamed, "--base", writes("order.placed", struct{}{}))
	o.await("mail has a raw handler", "contracts check "+unknown)
	o.expect(exitOK, "Cannot tell:", "", "contracts check", unknown)
	o.expect(exitFailure, "Cannot tell:", "--strict", "contracts check --strict", unknown)
	o.expect(exitUsage, "", "no such file", "contracts check", renamed+".missing")

	stored := meshtest.Event("bonus")
	stored.Type = "order.placed"
	stored.Payload = []byte(`{"cents":"s3cret"}`)
	id := o.Write(stored)[0].Row.ID
	readers, _ := engine.Shapes(mesh.Handle(mesh.Route[order]{Consumer: "bonus", Type: "order.placed"}, func(context.Context, mesh.Delivery[order]) error { return nil }))
	out := o.expect(exitFailure, id, "", "contracts check", contractsFile(t, shape.File{Readers: readers}))
	t.Log(out)
	if strings.Contains(out, "s3cret") {
		t.Errorf("got %s, want no value", out)
	}

	shop := shape.File{Service: "shop", Writers: []shape.Writer{{Type: "order.made", Shape: shape.OfWriter(reflect.TypeFor[order]())}}}
	utf16 := []byte{0xff, 0xfe} // as PowerShell redirects
	for _, b := range shop.Encode() {
		utf16 = append(utf16, b, 0)
	}
	path := contractsFile(t, shop)
	if err := os.WriteFile(path, utf16, 0o600); err != nil {
		t.Fatal(err)
	}
	readers[0].Type = "order.made"
	changed := contractsFile(t, shape.File{Readers: readers})
	o.expect(exitOK, "Pushed 1 writer and 0 readers of service shop.", "", "contracts push", path)
	o.expect(exitOK, "Their evidence: 1 known writer, 0 waiting payloads", "", "contracts check --strict", changed)
	o.expect(exitOK, "service shop was removed", "", "contracts rm shop")
	o.expect(exitFailure, "has no known writer", "--strict", "contracts check --strict", changed)
	o.expect(exitUsage, "", "no writers or readers", "contracts check", contractsFile(t, shape.File{Service: "shop"}))
}
