//go:build full

package cli

import (
	"context"
	"fmt"
	"testing"
	"time"

	"jetmesh/internal/engine"
	"jetmesh/internal/jsonx/shape"
	"jetmesh/mesh"
)

// The test logs how long the checks take.
//
//test:slow
func TestContractsCheckOf500Types(t *testing.T) {
	t.Parallel()
	type line struct {
		SKU             string
		Quantity, Cents int
	}
	type order struct {
		ID, Customer, Currency, Note string
		Cents, Tax                   int
		At                           time.Time
		Lines                        []line
	}
	o := operated(t)
	var subs []mesh.Subscription
	var writers, changed shape.File
	for i := range 500 {
		topic := mesh.Topic[order]{Type: fmt.Sprint("order.v", i)}
		sub := mesh.Handle(topic.For(fmt.Sprint("service", i%20)), func(context.Context, mesh.Delivery[order]) error { return nil })
		writer, _ := engine.TopicShape(topic)
		subs = append(subs, sub)
		writers.Writers = append(writers.Writers, writer)
		sub.Payloads.RefuseUnknown = true
		readers, _ := engine.Shapes(sub)
		changed.Readers = append(changed.Readers, readers...)
	}
	o.Handle(subs...)
	_, err := o.Pool.Exec(t.Context(), `select mesh.write('service' || i % 20, 'order.v' || i % 500, 'order', 'O-' || i,
		'{"id":"1","customer":"c","currency":"EUR","note":"","cents":1,"tax":0,"at":"2026-01-01T00:00:00Z","lines":[{"sku":"a","quantity":1,"cents":1}]}')
		from generate_series(1, 5000) i`)
	if err != nil {
		t.Fatal(err)
	}
	for want, file := range map[string]shape.File{
		"Safe. Compared 500 writers with 500 readers":                                                     writers,
		"Safe. Compared 0 writers with 0 readers, and tried 500 changed readers on 5,000 stored payloads": changed,
	} {
		o.await(want, "contracts check --admin-timeout 1m "+contractsFile(t, file))
	}
}
