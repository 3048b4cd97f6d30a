// Package contracttest fails a service's tests when a change of a Go type breaks its payloads. It needs no server.
//
//	func TestContracts(t *testing.T) {
//		contracttest.Check(t, "contracts.json", contracttest.Service{
//			Name:    "shop",
//			Writes:  []contracttest.Writer{OrderPlaced},
//			Handles: subscriptions(nil),
//		})
//	}
//
// [Check] keeps the shapes of the service's payloads in a file, as JSON Schema. Commit that file: it is the version
// that the next change is compared with, and the input of jetmesh contracts check.
package contracttest
