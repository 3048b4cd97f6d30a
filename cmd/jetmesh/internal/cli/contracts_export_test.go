//go:build full

package cli

import (
	"context"
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"jetmesh/admin"
	"jetmesh/admin/client"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/internal/lab/testkit/clitest"
	"jetmesh/internal/lab/testkit/meshtest"
	"jetmesh/internal/lab/testkit/tooltest"
	"jetmesh/mesh"
	"jetmesh/outbox"
)

type (
	exportedCents struct {
		Cents int `json:"cents"`
	}
	exportedTree struct {
		Cents int
		At    time.Time       `json:"at"`
		Parts []*exportedTree `json:"parts"`
		Extra json.RawMessage `json:"extra"`
	}
)

func readsAs[T any](consumer, eventType string) mesh.Subscription {
	topic := mesh.Topic[T]{Type: eventType, AggregateType: "order"}
	return mesh.Handle(topic.Subscriber(consumer, mesh.FromOldest), func(context.Context, mesh.Delivery[T]) error { return nil })
}

// describedMesh publishes order.placed, which two services read, and has a reader of order.audited.
func describedMesh(t *testing.T) *operatedMesh {
	env := meshtest.New(t)
	env.Relay(outbox.RelayConfig{})
	env.AwaitSource()
	o := operatedOn(t, env, func(cfg *admin.Config) { cfg.OutboxName = "shop" })
	o.Handle(readsAs[exportedCents]("loyalty", "order.placed"), readsAs[exportedTree]("mail", "order.placed"), readsAs[exportedTree]("audit", "order.audited"))
	if _, err := o.Pool.Exec(t.Context(), `select mesh.publish('order.placed', 'order', 'O-1', '{}')`); err != nil {
		t.Fatal(err)
	}
	meshtest.Await(t, "the writer and the shapes in the export", func() bool {
		code, out, _ := runCommand(t, "contracts", "export")
		return code == exitOK && !strings.Contains(out, "x-incomplete") && strings.Contains(out, "shop.send") && strings.Contains(out, `"cents"`) &&
			strings.Contains(out, "schemas/order.placed/definitions") && strings.Contains(out, "schemas/order.audited/definitions")
	})
	return o
}

//test:slow
func TestOfficialParserAcceptsExportedContracts(t *testing.T) {
	t.Parallel()
	const packages = "../../../../internal/console/node_modules"
	tooltest.Install(t, "console.sh", "-packages")
	tooltest.Need(t, "Node", "node", "--version")
	if _, err := os.Stat(packages + "/@asyncapi/parser"); err != nil {
		tooltest.Missing(t, "AsyncAPI's parser", err)
	}
	o := describedMesh(t)
	o.expect(exitOK, "is stored", "", "webhooks types apply "+clitest.SettingsFile(t, "order.placed: {description: It was placed., example: {cents: 1, parts: [{}]}}"))
	// Unread nests deeper than the validated fields of a request may.
	file := shape.File{Version: shape.FileVersion, Service: "shop", Writers: []shape.Writer{
		{Type: "order.placed", Shape: shape.OfWriter(reflect.TypeFor[struct {
			Unread [][][][][][][][][][][][][][][][]bool
		}]())},
		{Type: "order.new", Shape: shape.OfWriter(reflect.TypeFor[exportedTree]())},
	}}
	args := []string{"../../testdata/asyncapi.cjs"}
	for _, c := range []struct{ command, text, operations string }{
		{"contracts export", "It was placed.", "audit.receive.order.audited loyalty.receive.order.placed mail.receive.order.placed shop.send.order.placed"},
		{"contracts export --service loyalty", "mesh.events.{consumer}.order.placed", "loyalty.receive.order.placed"},
		{"contracts export --service shop " + clitest.SettingsFile(t, string(file.Encode())), "Unread", "shop.send.order.new shop.send.order.placed"},
		{"webhooks types asyncapi", "date-time", "sendWebhook"},
	} {
		var out string
		meshtest.Await(t, "an export for which the outbox has answered in time", func() bool {
			out = o.expect(exitOK, c.text, "", c.command)
			return !strings.Contains(out, "x-incomplete")
		})
		var document struct{ Operations map[string]any }
		err := json.Unmarshal([]byte(out), &document)
		if got := strings.Join(slices.Sorted(maps.Keys(document.Operations)), " "); err != nil || got != c.operations {
			t.Errorf("%s: got the operations %q and the error %v, want %q", c.command, got, err, c.operations)
		}
		args = append(args, clitest.SettingsFile(t, out))
	}
	o.expect(3, "", "no service named", "contracts export --service nobody")
	o.expect(exitUsage, "", "no such file", "contracts export absent.json")

	parser := exec.CommandContext(t.Context(), "node", append(args, clitest.SettingsFile(t, `{"asyncapi": "3.0.0"}`))...)
	parser.Env = append(os.Environ(), "NODE_PATH="+packages)
	out, err := parser.Output()
	if err != nil || !strings.HasPrefix(string(out), strings.Repeat("accepted\n", 4)) || !strings.HasSuffix(string(out), "refused\n") {
		t.Errorf("the parser said %s with the error %v; want four documents accepted, and the empty one refused", out, err)
	}
}

// The map is some seconds old, so it lacks a service that has only just started.
func TestExportKnowsAServiceThatTheMapLacks(t *testing.T) {
	t.Parallel()
	o := operated(t)
	meshtest.Await(t, "a map without the service", func() bool {
		code, _, _ := runCommand(t, "map")
		return code == exitOK
	})
	route := mesh.Topic[exportedCents]{Type: "order.placed"}.For("billing")
	o.Handle(mesh.Handle(route, func(context.Context, mesh.Delivery[exportedCents]) error { return nil }))
	o.await("billing.receive.order.placed", "contracts export")
	o.expect(exitOK, "billing.receive.order.placed", "", "contracts export --service billing")
}

func TestWebhookCatalogUsesShapesOfListedTypesOnly(t *testing.T) {
	t.Parallel()
	o := describedMesh(t)
	for _, c := range []struct {
		entry, has string
		derived    bool
	}{
		{"{description: Placed.}", "cents", true},
		{"{description: Placed., schema: {properties: {total: {}}}}", "total", false},
		{"{description: Placed., example: {cents: much}}", "", false},
	} {
		o.expect(exitOK, "is stored", "", "webhooks types apply "+clitest.SettingsFile(t, "order.placed: "+c.entry))
		items := answers[client.WebhookEventTypeList](o, exitOK, "webhooks types ls")[0].Items
		fields, _ := items[0].Schema["properties"].(map[string]any)
		if len(items) != 1 || items[0].SchemaDerived != c.derived || (fields[c.has] == nil) != (c.has == "") || c.has == "" && fields != nil {
			t.Errorf("%s: got %+v, want one type with the field %q, derived: %t", c.entry, items, c.has, c.derived)
		}
		for _, command := range []string{"webhooks guide", "webhooks types asyncapi"} {
			out := o.expect(exitOK, c.has, "", command)
			for _, private := range []string{"order.audited", "loyalty", "x-opaque"} {
				if strings.Contains(out, private) {
					t.Errorf("%s shows %s to partners:\n%s", command, private, out)
				}
			}
		}
	}
}

func TestExportOfAServiceHasAllOfItsFile(t *testing.T) {
	t.Parallel()
	o := describedMesh(t)
	file := shape.File{Service: "store",
		Writers: []shape.Writer{{Type: "order.placed"}},
		Readers: []shape.Reader{{Type: "order.audited", Consumer: "audit", Subscription: "audit"}},
	}
	command := "contracts export --service store " + clitest.SettingsFile(t, string(file.Encode()))
	o.expect(exitOK, "store.send.order.placed", "", command)
	o.expect(exitOK, "store.receive.order.audited", "", command)
}
