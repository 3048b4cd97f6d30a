package contracttest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"jetmesh/internal/lab/testkit/fataltest"
	"jetmesh/mesh"
	"jetmesh/mesh/contracttest"
)

type (
	order struct {
		ID    string `json:"id"`
		Cents int    `json:"cents"`
	}
	renamed struct {
		ID     string `json:"id"`
		Amount int    `json:"amount"`
	}
	retyped struct {
		ID    string  `json:"id"`
		Cents float64 `json:"cents"`
	}
	asText struct {
		ID    string `json:"id"`
		Cents string `json:"cents"`
	}
	custom struct {
		ID    string          `json:"id"`
		Cents json.RawMessage `json:"cents"`
	}
	larger struct {
		order
		Note string `json:"note"`
	}
	tagged struct {
		order
		Note string `json:"note,omitempty"`
	}
	pointed struct {
		order
		Note *string `json:"note"`
	}
	smaller struct {
		ID string `json:"id"`
	}
)

func writes(w ...contracttest.Writer) contracttest.Service {
	return contracttest.Service{Name: "shop", Writes: w}
}

func publishes[T any]() contracttest.Service { return writes(mesh.Topic[T]{Type: "order.placed"}) }

func reads[T any](p mesh.Payloads) contracttest.Service {
	s := mesh.Handle(mesh.Route[T]{Consumer: "loyalty", Type: "order.placed"}, func(context.Context, mesh.Delivery[T]) error { return nil })
	s.Payloads = p
	return contracttest.Service{Name: "shop", Handles: []mesh.Subscription{s}}
}

// commit writes the service's file, as on a developer's machine.
func commit(t *testing.T, s contracttest.Service) (path string) {
	t.Setenv("CI", "")
	t.Setenv("JETMESH_CONTRACTS", "")
	path = filepath.Join(t.TempDir(), "testdata", "contracts.json")
	contracttest.Check(t, path, s)
	return path
}

func content(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestBreakingChangeFailsAndKeepsTheFileUntilAccepted(t *testing.T) {
	var plain mesh.Payloads
	codec := mesh.NewCodec("application/x-order", func(*order) ([]byte, error) { return nil, nil }, func([]byte, *order) error { return nil })
	upcast := mesh.Payloads{Upcast: func(_ string, p []byte) ([]byte, error) { return p, nil }}
	for want, c := range map[string][2]contracttest.Service{
		`order.placed: a reader of the committed version reads "cents" (integer), which would no longer be written`: {
			publishes[order](), publishes[renamed]()},
		`reads "cents" (integer), which is written as number`: {publishes[order](), publishes[retyped]()},
		`cannot tell: a reader of the committed version reads "cents", which is written from`: {
			publishes[order](), publishes[custom]()},
		"order.placed: would no longer be written": {publishes[order](), reads[order](plain)},
		"order.placed for mail: would no longer be written": {
			writes(contracttest.Written[order]("mail", "order.placed")), writes(contracttest.Written[order]("post", "order.placed"))},
		`order.placed for mail: a reader of the committed version reads "cents"`: {
			writes(contracttest.Written[order]("mail", "order.placed")), publishes[smaller]()},
		`its aggregate type "order" would become "Order"`: {
			writes(mesh.Topic[order]{Type: "order.placed", AggregateType: "order"}), writes(mesh.Topic[order]{Type: "order.placed", AggregateType: "Order"})},
		"was written as JSON, and would be written as application/x-order": {
			publishes[order](), writes(mesh.Topic[order]{Type: "order.placed", Codec: codec})},
		`order.placed: loyalty reads "amount" (integer), which is not written`:                            {reads[order](plain), reads[renamed](plain)},
		`loyalty reads "cents" (string), which is written as integer`:                                     {reads[order](plain), reads[asText](plain)},
		`loyalty reads "note" (string), which is not written; older events lack it, so make it a pointer`: {reads[order](plain), reads[larger](plain)},
		`loyalty requires "note" (string), which may be omitted`:                                          {reads[pointed](plain), reads[larger](plain)},
		`committed version requires "note" (string), which may be omitted`:                                {publishes[larger](), publishes[tagged]()},
		`loyalty reads "Amount" (integer), which is not written`: {reads[order](plain), reads[struct {
			smaller
			Amount *int
		}](plain)},
		`does not know "cents"`:                              {reads[order](plain), reads[smaller](mesh.Payloads{RefuseUnknown: true})},
		"cannot tell: loyalty converts payloads with Upcast": {reads[order](plain), reads[renamed](upcast)},
		`belongs to the service "shop"`:                      {publishes[order](), {Name: "mail", Writes: publishes[order]().Writes}},
	} {
		t.Run(want, func(t *testing.T) {
			path := commit(t, c[0])
			before, catch := content(t, path), &fataltest.T{TB: t}
			catch.Fails(want, func() { contracttest.Check(catch, path, c[1]) })
			if got := content(t, path); !bytes.Equal(got, before) {
				t.Fatalf("the failed check wrote\n%s\nwant\n%s", got, before)
			}
			t.Setenv("JETMESH_CONTRACTS", "accept")
			contracttest.Check(t, path, c[1])
			if got, want := content(t, path), content(t, commit(t, c[1])); !bytes.Equal(got, want) {
				t.Errorf("accept wrote\n%s\nwant\n%s", got, want)
			}
		})
	}
}

func TestSafeChangeUpdatesTheFileExceptInCI(t *testing.T) {
	var plain mesh.Payloads
	for name, c := range map[string][2]contracttest.Service{
		"a writer adds a field":           {publishes[order](), publishes[larger]()},
		"a writer narrows a number":       {publishes[retyped](), publishes[order]()},
		"a written event becomes a topic": {writes(contracttest.Written[order]("mail", "order.placed")), publishes[order]()},
		"a reader adds a tagged field":    {reads[order](plain), reads[tagged](plain)},
		"a reader adds a pointer":         {reads[order](plain), reads[pointed](plain)},
		"a reader makes a field optional": {reads[larger](plain), reads[pointed](plain)},
		"a reader drops a field":          {reads[order](plain), reads[smaller](plain)},
		"a field beside a custom one is new": {publishes[custom](), publishes[struct {
			custom
			Note string
		}]()},
	} {
		t.Run(name, func(t *testing.T) {
			path, catch := commit(t, c[0]), &fataltest.T{TB: t}
			t.Setenv("CI", "true")
			contracttest.Check(t, path, c[0])
			catch.Fails("out of date", func() { contracttest.Check(catch, path, c[1]) })
			catch.Fails("is missing", func() { contracttest.Check(catch, path+".other", c[1]) })
			t.Setenv("CI", "")
			contracttest.Check(t, path, c[1])
			if got, want := content(t, path), content(t, commit(t, c[1])); !bytes.Equal(got, want) {
				t.Errorf("the file has\n%s\nwant\n%s", got, want)
			}
		})
	}
}

func TestFileIsComparedByItsMeaning(t *testing.T) {
	a, b := mesh.Topic[order]{Type: "a"}, mesh.Topic[larger]{Type: "b"}
	path, catch := commit(t, writes(a, b)), &fataltest.T{TB: t}
	put := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	put(strings.ReplaceAll(string(content(t, path)), "\n", "\r\n"))
	t.Setenv("CI", "true")
	contracttest.Check(t, path, writes(b, a, b))
	plain := string(content(t, path))
	for _, saved := range []string{"\ufeff" + plain, "\xff\xfe" + strings.Join(strings.Split(plain, ""), "\x00") + "\x00"} { // the latter is UTF-16
		put(saved)
		contracttest.Check(t, path, writes(a, b))
	}

	for want, text := range map[string]string{"line 1": "<<<<<<< HEAD", "no writers or readers": `{"version":1}`, `no "version"`: "{}", "upgrade jetmesh": `{"version":2}`} {
		put(text)
		catch.Fails(want, func() { contracttest.Check(catch, path, writes(a)) })
	}
}

func TestMistakesInTheCallAreNamed(t *testing.T) {
	path, catch := commit(t, publishes[order]()), &fataltest.T{TB: t}
	for want, s := range map[string]contracttest.Service{
		"Service.Name": {}, "nothing to check": writes(), "contains nil": writes(nil), `no "type"`: writes(mesh.Topic[order]{}),
	} {
		catch.Fails(want, func() { contracttest.Check(catch, path, s) })
	}
	t.Setenv("JETMESH_CONTRACTS", "1")
	catch.Fails("must be accept", func() { contracttest.Check(catch, path, publishes[order]()) })
}

func TestPayloadWithOnlyUnexportedFieldsIsRefused(t *testing.T) {
	type money struct{ cents int }
	type priced struct{ Prices []money }
	_ = money{cents: 1}
	for _, s := range []contracttest.Service{publishes[money](), writes(contracttest.Written[priced]("mail", "priced"))} {
		failing := &fataltest.T{TB: t}
		failing.Fails("money is written as {}", func() { contracttest.Check(failing, filepath.Join(t.TempDir(), "contracts.json"), s) })
	}
	commit(t, publishes[struct{ At time.Time }]())
	commit(t, publishes[struct{}]())
}
