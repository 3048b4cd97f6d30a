// Package outboxtest runs a service's own code against a real Postgres database and an embedded NATS server.
//
//	func TestMain(m *testing.M) { outboxtest.Main(m) }
//
//	func TestReceipt(t *testing.T) {
//		env := outboxtest.New(t, outboxtest.Config{})
//		env.Handle(mesh.Handle(OrderPlaced.For("mail"), sendReceipt))
//		id := env.Write(OrderPlaced.For("mail").New(order.ID, order))
//		env.Settle()
//		env.RequireHandled(id)
//	}
//
// For topics, [Publish] commits an event, [Env.RequirePublished] checks what the service published, and [Env.Copy]
// finds a subscriber's copy.
//
// The first test starts Postgres from the binaries installed on this machine, or uses the server that
// JETMESH_TEST_DATABASE_URL names. Each test gets its own copy of a migrated database and its own NATS server, so tests
// may run in parallel.
//
// Methods fail the test instead of returning errors: call them from the goroutine of the test that made the [Env].
package outboxtest
