//go:build full

package command

import (
	"encoding/json"
	"testing"
)

func TestTrimmedCommandKeepsItsTenant(t *testing.T) {
	t.Parallel()
	of := func(tenant string) *Command {
		return &Command{Consumer: "bank", Type: "refund", AggregateType: "order", AggregateID: "42", Headers: map[string]string{"tenant": tenant}}
	}
	for _, first := range []string{"acme", ""} {
		data, err := of(first).encodeTrimmed()
		var doc trimmedDocument
		if err != nil || json.Unmarshal(data, &doc) != nil {
			t.Fatalf("got %s and %v", data, err)
		}
		var stored Command
		doc.Was.restore(&stored)
		same, other := of("acme").checkKey(&stored), of("bolt").checkKey(&stored)
		if same != nil || (other == nil) != (first == "") {
			t.Errorf("after %q, acme gets %v and bolt gets %v", first, same, other)
		}
	}
}
