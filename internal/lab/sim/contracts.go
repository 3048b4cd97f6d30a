package sim

import (
	"time"

	"jetmesh/admin/client"
)

// contracts checks a reader of a field that nobody writes. Whatever has happened to the mesh, that is never safe.
var contracts = feature{
	name: "contracts",
	ops: []op{
		{"push-contract at={outbox}", 1, func(w *world, l line) bool {
			_, err := w.adminAt(l).PushContracts(call(), "writer", client.ContractPush{File: []byte(writerFile)})
			return err == nil
		}},
		{"check-contract field={required|optional} at={outbox}", 2, checkContract},
	},
}

const writerFile = `{"version":1,"service":"writer","writers":[{"type":"created","schema":{"type":"object"}}]}`

func checkContract(w *world, l line) bool {
	required := map[string]string{"required": `"unwritten"`}[l.arg("field")]
	check, err := w.adminAt(l).CheckContracts(call(), client.ContractCheckRequest{File: []byte(`{"version":1,"service":"reader","readers":[
		{"type":"created","consumer":"orders","subscription":"orders",
		"schema":{"type":"object","properties":{"unwritten":{"type":"string"}},"required":[` + required + `]}}]}`)})
	if err == nil && w.checks("contract", false, time.Now()) && check.Verdict == client.ContractSafe {
		w.fail("contract", "orders", "a reader of a field that nobody writes is called safe: %+v", check)
	}
	return err == nil
}
