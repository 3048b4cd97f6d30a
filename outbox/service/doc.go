// Package service runs a service's side of the mesh with one call: its handlers and, if asked, the relay of its outbox.
//
// Most services need only these nine names:
//
//   - [Run] runs the service until its context ends.
//   - [Config] holds the settings. The next five names are its fields.
//   - DB is the database with the outbox.
//   - NATSURL is the address of NATS.
//   - Subscriptions are your handlers. Make them with [outbox.Handle] or [mesh.Handle].
//   - Relay runs the outbox's relay in this process, in place of `jetmesh serve`.
//   - Listen is an address on which to serve /metrics, /livez and /readyz.
//   - [New] makes a [Service] without running it. Call [Service.Run] on the result.
//   - [Service.Handler] serves the same three paths in your own server.
//
// This code runs the handlers and the relay:
//
//	err := service.Run(ctx, service.Config{DB: pool, NATSURL: url, Relay: true, Subscriptions: subs})
//
// [Run] connects to NATS, and connects again if a connection is closed. When ctx ends it stops in the order in which
// events flow: the handlers finish, the relay settles their rows, and then the relay stops.
//
// The package links neither nats-server nor Fiber. Package [jetmesh/admin/embedded] adds a NATS server and the console.
package service
